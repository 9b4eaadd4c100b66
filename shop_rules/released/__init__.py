"""What only the logs, records and programs of released versions need. pyproject.toml lists who may import it."""
