"""The catalogue: books, their stock and covers, imports and exports."""
