"""Invoices and credit notes, for the orchestrator and the back office (docs/shop/accounts.md)."""
