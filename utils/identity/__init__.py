"""Process certificates for mutual TLS, and the permissions for each RPC. See docs/operate/security.md."""
