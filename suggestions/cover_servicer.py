"""Implements the gRPC service CoverService. The servicer never decodes an image."""

from typing import Final

from suggestions.cover_store import CoverStore
from suggestions.postgres import StoreUnavailableError
from utils.catalogue.covers import COVER_BYTES_MAX, DIGEST, digest_of
from utils.observe.logging import get_logger
from utils.pb import covers_pb2, covers_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument, NotFound, Unavailable

log = get_logger()

# Both timeouts are shorter than the callers' timeouts, so that a caller receives the cause of a failure.
_PUT_TIMEOUT_S: Final = 5.0
_GET_TIMEOUT_S: Final = 1.5


class CoverServicer(covers_pb2_grpc.CoverServiceServicer):
    def __init__(self, store: CoverStore) -> None:
        self._store = store

    async def PutCover(self, request: covers_pb2.PutCoverRequest, context: CallContext) -> covers_pb2.PutCoverResponse:
        image = request.image
        if len(image) > COVER_BYTES_MAX:
            raise InvalidArgument(f"image must have at most {COVER_BYTES_MAX} bytes")
        if image[:4] != b"RIFF" or image[8:12] != b"WEBP":
            raise InvalidArgument("image must be a WebP file")
        if request.digest != digest_of(image):
            raise InvalidArgument("digest must be the SHA-256 of image")
        try:
            is_new = await self._store.put(request.digest, image, timeout_s=_PUT_TIMEOUT_S)
        except StoreUnavailableError as error:
            raise Unavailable(f"PostgreSQL cannot store the cover: {error}") from error
        if is_new:
            log.info("cover stored", digest=request.digest, size_bytes=len(image))
        return covers_pb2.PutCoverResponse()

    async def GetCover(self, request: covers_pb2.GetCoverRequest, context: CallContext) -> covers_pb2.GetCoverResponse:
        if not DIGEST.fullmatch(request.digest):
            raise InvalidArgument("digest must have 64 lower-case hexadecimal digits")
        try:
            image = await self._store.get(request.digest, timeout_s=_GET_TIMEOUT_S)
        except StoreUnavailableError as error:
            raise Unavailable(f"PostgreSQL cannot read the cover: {error}") from error
        if image is None:
            raise NotFound("no cover has this digest")
        return covers_pb2.GetCoverResponse(image=image)
