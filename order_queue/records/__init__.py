"""The records of completed orders in PostgreSQL: writing, reading and repairing them."""
