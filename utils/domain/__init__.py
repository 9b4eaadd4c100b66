"""The types that the protocols carry: orders, amounts and stock movements. shop_rules has the rest of the shop."""
