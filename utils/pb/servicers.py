"""Registers servicers with a gRPC server."""

import sys


def add_servicers(server: object, *servicers: object) -> None:
    """Each servicer serves every service from whose generated base class it inherits."""
    for servicer in servicers:
        generated = [base for base in type(servicer).__mro__ if base.__module__.endswith("_pb2_grpc")]
        assert generated, f"{type(servicer).__name__} implements no service"
        for base in generated:
            getattr(sys.modules[base.__module__], f"add_{base.__name__}_to_server")(servicer, server)
