"""Suggests further books during checkout (event F), recommends books for a basket, and searches the catalogue."""

import os

# The service forks only to start other programs. gRPC's fork handlers would write plain text into its JSON log. gRPC
# reads this variable when it is imported.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
