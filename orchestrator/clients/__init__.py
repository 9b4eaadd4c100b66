"""gRPC clients for the other services. No other part of the orchestrator uses protobuf.

Request threads call the clients, whose channels run on the event loop of a `BlockingRuntime` and close with it.
"""
