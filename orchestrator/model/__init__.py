"""The types and errors that the routes, the checkout and the gRPC clients share. It imports none of them."""
