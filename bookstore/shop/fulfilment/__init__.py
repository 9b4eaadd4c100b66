"""Packing and shipping orders, and correcting or erasing the customer's address."""
