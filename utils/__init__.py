"""What the services share: the protocols, their types, and the plumbing for RPC, storage and telemetry."""
