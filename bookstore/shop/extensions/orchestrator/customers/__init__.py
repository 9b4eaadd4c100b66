"""What a customer can do after the checkout: find an order, cancel it, or withdraw from it."""
