"""Small programs that use only the public Python API. tests/integration/examples runs them."""
