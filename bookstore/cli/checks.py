"""The checks that the shop adds to `status`, `up` and `audit`. A checkout alone has no accounts, and is never live."""

from collections.abc import Callable
from typing import NamedTuple

from bookstore.operation.clusters import FormatCommand
from utils.rpc.channel import StubChannel


class Warnings(NamedTuple):
    found: list[str]
    # False if a service was unavailable, so that warnings may be missing.
    is_complete: bool = True


class Checks:
    async def about_queue(self, queue: StubChannel, command: FormatCommand, timeout_s: float) -> list[str]:
        """Returns warnings with their remedies. They are shown with the advice about the clusters."""
        return []

    async def about_live_shop(
        self, addresses_of: Callable[[str], list[str]], *, fresh: bool, is_etcd_open: bool = False
    ) -> Warnings:
        """`addresses_of` returns the nodes of a service. Only a `fresh` check may cost a request to Stripe."""
        return Warnings([])
