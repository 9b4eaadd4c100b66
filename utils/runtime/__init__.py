"""What every process needs in order to run: owned tasks, retries, adaptive timeouts and the platform's differences."""
