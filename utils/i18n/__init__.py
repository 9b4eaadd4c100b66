"""Addresses, countries and amounts, as people write them."""
