"""Builds the manual as a website with Sphinx: `make docs`."""
