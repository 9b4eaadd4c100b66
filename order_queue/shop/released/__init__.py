"""Adapters for released RPCs, commands and Python names. Only node.py and log_format.py import them."""
