"""The catalogue in memory, and the lookup, search and listing of its books."""
