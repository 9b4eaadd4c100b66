"""The queue's leader compares the stores, and stops the shop if one has lost data (docs/operate/runbook.md)."""
