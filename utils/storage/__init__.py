"""Stored data: format versions, durable files, PostgreSQL and encryption."""
