"""Shop operations as a library: they take typed arguments, return values and raise errors."""
