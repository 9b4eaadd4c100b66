"""HTTP itself: limits against slow clients and floods, and strict JSON (docs/operate/security.md)."""
