"""The protocol by which the three verification services check an order in causal order. Start with `peer`."""
