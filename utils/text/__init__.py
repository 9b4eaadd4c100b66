"""Addresses, amounts, dates, names and tables, as people read and type them."""
