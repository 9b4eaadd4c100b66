"""Lists of books in files, as people save them: read and checked, compared with the shop, and written."""
