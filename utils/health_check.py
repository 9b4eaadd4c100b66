"""Checks the health of a service (grpc.health.v1): `python -m utils.health_check [--alive] host:port`.

The exit status is 0 if the service is ready. With `--alive`, any response counts as success. Use that option for
liveness probes: a node that has no leader is not ready, but restarting it would not help. The check uses the service's
own certificate, since every service may check its own health.
"""

import sys

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc

from utils.config import ConfigError, from_environment
from utils.identity.config import TlsConfig
from utils.rpc.transport import credentials_from


def main() -> None:
    *flags, address = sys.argv[1:] or [""]
    if not address or flags not in ([], ["--alive"]):
        raise SystemExit("usage: python -m utils.health_check [--alive] host:port")
    try:
        credentials = credentials_from(from_environment(TlsConfig)).channel()
    except ConfigError as error:
        raise SystemExit(str(error)) from None
    # Ignore any HTTP proxy set in the environment, because a proxy could not reach this container.
    options = [("grpc.enable_http_proxy", 0)]
    with (
        grpc.secure_channel(address, credentials, options)
        if credentials
        else grpc.insecure_channel(address, options) as channel
    ):
        try:
            response = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=2)
        except grpc.RpcError as error:
            raise SystemExit(f"{address}: {error.code().name}: {error.details()}") from None
    if not flags and response.status != health_pb2.HealthCheckResponse.SERVING:
        raise SystemExit(f"{address}: not serving")


if __name__ == "__main__":
    main()
