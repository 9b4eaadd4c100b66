"""The records of completed orders in PostgreSQL: writing, searching and repairing them."""
