"""Adapters for released commands. Only log_format.py imports them."""
