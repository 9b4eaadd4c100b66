"""Runs the services and PostgreSQL as supervised processes on one machine."""
