"""Listing and shipping orders, and erasing personal data."""
