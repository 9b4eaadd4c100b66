"""Book lists in CSV, TSV, Excel or JSON: parsing and validation. Nothing here needs a running shop.

A file passes through the modules in this order:

1. `tables` reads its cells, whatever the format and the encoding.
2. `headers` finds the table of books, and `assignment` gives its columns their roles. Doubts become `questions`.
3. `rows` parses each row into a `BookRow`. Its `read_rows` also calls step 2, so start reading there.

`bookstore.shop.books.comparison` then compares the rows with the catalogue.
"""
