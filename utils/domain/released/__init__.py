"""What only the logs, records and programs of released versions need."""
