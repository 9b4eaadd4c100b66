"""The ledger, its sums, and the audit that compares it with orders and stock."""
