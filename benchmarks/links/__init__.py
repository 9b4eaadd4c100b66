"""Measures large transfers on slow links. `python -m benchmarks.links` runs it."""
