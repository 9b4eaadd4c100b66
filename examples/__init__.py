"""Small programs that use only documented Python names. tests/integration/examples runs them."""
