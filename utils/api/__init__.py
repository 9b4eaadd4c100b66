"""The HTTP interface: its OpenAPI file, and the plumbing that the web servers share."""
