"""Cover images, from the suggestions service."""

from typing import Any, Final

from utils.cluster.topology import split_addresses
from utils.pb import covers_pb2, covers_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.replicas import ReplicaChannel

TIMEOUT_S: Final = 2.0


class CoverClient:
    """Uses its own gRPC connection, so that an order's calls never wait behind an image download."""

    def __init__(self, runtime: BlockingRuntime, address: str) -> None:
        self._runtime = runtime
        runtime.run(self._open(address))

    async def _open(self, address: str) -> None:
        self._channel = ReplicaChannel(split_addresses(address))
        self._stub: Any = covers_pb2_grpc.CoverServiceStub(self._channel)  # type: ignore[arg-type]

    def image(self, digest: str) -> bytes:
        """Blocks for at most TIMEOUT_S. Raises NotFound, or another ServiceError."""
        request = covers_pb2.GetCoverRequest(digest=digest)
        image: bytes = self._runtime.run(self._stub.GetCover(request, timeout=TIMEOUT_S)).image
        return image

    def close(self) -> None:
        self._runtime.run(self._channel.close())
