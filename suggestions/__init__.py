"""Suggests further books during checkout (event F), recommends books for a basket, and searches the catalogue."""
