"""Types and errors shared by the routes, the checkout and the gRPC clients. This package imports none of its users."""
