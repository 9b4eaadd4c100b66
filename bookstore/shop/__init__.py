"""The shop: everything that happens to an order after two-phase commit has approved it (docs/develop/shop.md).

- `books`, `sales`, `fulfilment`, `checks` and the modules here are a library of the bookseller's operations. Each
  blocks, is thread-safe, and can raise `errors.ShopError`.
- `commands` makes them subcommands of `bookstore`, and `book_lists` parses the files that they import.
- `extensions` has the code that runs inside the checkout's services, and `rules` has what all of these share.
"""
