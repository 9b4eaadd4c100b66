"""Checks a running cluster, and tells its operator what to do. The commands and the back office share this."""
