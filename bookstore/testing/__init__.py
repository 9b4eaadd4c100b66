"""Helpers that start a bookstore and place orders, for tests and benchmarks."""
