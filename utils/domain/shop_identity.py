"""The record by which the stores recognise their shop. The queue writes it, and the database checks it."""

from typing import Final

import msgspec

# The value that going live gives `test_below`.
ALL_POSITIONS: Final = 2**63 - 1


class ShopIdentity(msgspec.Struct, frozen=True):
    """The database stores this first, and then PostgreSQL."""

    shop_id: str = ""
    # Each change raises the version, except one of `format_level`. It is 0 if no identity is stored.
    version: int = 0
    # The fingerprint of ORDER_ID_KEY.
    key: str = ""
    # The executors' EXECUTOR_ELECTION. Each kind of election has its own decision log.
    election: str = ""
    # See `ShopMachine.test_below`. Without it, a live shop whose queue is lost would make no backups.
    test_below: int = 0
    # For each store, the queue's log index at which its last loss was accepted. Earlier orders are not compared.
    accepted: dict[str, int] = {}
    # True from the start of the queue's `cluster recover` until its loss is accepted.
    is_queue_recovering: bool = False
    # The highest format level that the queue has had. Releases up to 1.2 ignore it, and drop it when they write.
    format_level: int = 0

    @property
    def is_live(self) -> bool:
        return self.test_below > 0
