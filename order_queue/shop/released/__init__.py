"""Adapters for released RPCs and commands. Only node.py and log_format.py import them."""
