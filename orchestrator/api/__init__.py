"""The bodies of the REST API: how requests are parsed, and how responses are built."""
