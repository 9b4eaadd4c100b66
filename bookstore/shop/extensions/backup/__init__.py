"""The shop's part of a restore."""
