"""Shop operations as a library. Every operation blocks, is thread-safe, and can raise `errors.ShopError`."""
