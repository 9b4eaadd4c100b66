"""The types that the protocols carry: orders, amounts and stock movements."""
