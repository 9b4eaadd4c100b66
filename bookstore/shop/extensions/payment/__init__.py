"""The shop's part of the payment service: the providers that collect real money. Start with provider.py."""
