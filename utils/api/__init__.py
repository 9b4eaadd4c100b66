"""The HTTP interface: its OpenAPI file, a sample request, and the headers of pages."""
