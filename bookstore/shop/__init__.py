"""Shop operations as a library. They block, may be called from any thread, and raise `errors.ShopError`."""
