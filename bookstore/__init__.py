"""Runs and operates a bookstore: `cli` is the command line, `launcher` runs the processes, `shop` sells and ships."""

import os

# The supervisor uses gRPC while it starts processes, and gRPC's fork handlers sometimes abort a child. Children that
# only call exec do not need these handlers. gRPC reads the variable when it is first imported.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# Keep gRPC's log lines about closed connections out of the output of `up`.
os.environ.setdefault("GRPC_VERBOSITY", "ERROR")
