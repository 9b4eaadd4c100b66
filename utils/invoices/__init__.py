"""Invoices and credit notes, for the orchestrator and the back office (docs/accounts.md)."""
