"""The shop's part of the orchestrator: prices, catalogue, storefront and email. Start with checkout.py."""
