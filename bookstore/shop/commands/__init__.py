"""The commands of `bookstore` that sell books. bookstore/shop/extensions/cli adds them to the command line."""
