"""HTTP itself: limits against slow clients and floods, proxies, CORS and strict JSON (docs/operate/security.md)."""
