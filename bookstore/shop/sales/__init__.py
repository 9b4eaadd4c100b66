"""Orders and their money: lists, bills, refunds, email and reports."""
