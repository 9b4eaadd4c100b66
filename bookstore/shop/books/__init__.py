"""The catalogue: books, their stock and covers, and imports."""
