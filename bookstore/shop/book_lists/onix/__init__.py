"""Reads the basic fields of ONIX for Books 3, the format in which the book trade exchanges product data."""
