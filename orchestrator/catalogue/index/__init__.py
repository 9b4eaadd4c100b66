"""The data structures that hold and search the catalogue in memory. Start with catalogue.py."""
