"""The suggestions service's cached copy of the catalogue."""

from collections.abc import Mapping, Sequence
from typing import Final

from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails, DetailsReader, catalogue_with
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError

log = get_logger()

READ_TIMEOUT_S: Final = 5.0


class LiveCatalogue:
    """`books` is updated in place, atomically, so callers may keep a reference. Use it from a single event loop."""

    def __init__(self, samples: Sequence[CatalogueBook], details: DetailsReader | None = None) -> None:
        """If `details` is None, the catalogue always consists of `samples`."""
        self.books = list(samples)
        self._samples = tuple(samples)
        self._reader = details
        self._details: Mapping[str, BookDetails] | None = None

    @property
    def is_known(self) -> bool:
        """Whether `books` is the complete catalogue. Until the first database read, it holds only the samples."""
        return self._reader is None or self._reader.is_known

    async def refresh(self) -> bool:
        """Rereads the catalogue. Returns True if the catalogue has changed or this is the first successful read."""
        if self._reader is None:
            return False
        try:
            details = await self._reader.read(timeout_s=READ_TIMEOUT_S)
        except ServiceError as error:
            log.debug("the catalogue cannot be read", error=error.message)
            return False
        if not self._reader.is_known or details is self._details:
            return False
        self._details = details
        self.books[:] = catalogue_with(self._samples, details)
        return True
