"""Fault injection, for the lab and the chaos tests."""
