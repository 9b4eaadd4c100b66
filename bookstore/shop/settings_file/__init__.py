"""Reads and writes the shop's settings as a TOML file (docs/shop/settings.md)."""
