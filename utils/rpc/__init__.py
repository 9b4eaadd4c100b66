"""RPC between services: `channel`, `cluster` and `replicas` are the clients, and `server` is the server."""
