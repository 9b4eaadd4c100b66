"""The pages of the storefront on which customers follow, cancel and withdraw from their orders."""
