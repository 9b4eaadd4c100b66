"""The checkout on durable workflow engines. Their packages are in the optional dependency group `rivals`."""
