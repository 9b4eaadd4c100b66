"""What only the logs and records of released versions need. pyproject.toml lists who may import it."""
