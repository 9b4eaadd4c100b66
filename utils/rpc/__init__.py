"""RPC between services: `channel` and `cluster` are the clients, `server` is the server, `errors` has the errors."""
