"""Countries and translations."""
