"""Checks that every function of the shop returns by itself after a fault.

A process's own health check is not enough, because its peers may still hold dead connections or exhausted pools.
"""

import random
import re
import time
from collections.abc import Callable, Mapping
from typing import Any

import psycopg

from tests.support.chaos.browser import (
    BASKET_BOOKS_MAX,
    DESCRIPTION_QUERY,
    TIMEOUT_S,
    recommendations_path,
    search_path,
)
from tests.support.chaos.history import APPROVED, Exchange, Recorder
from tests.support.chaos.shop_client import ShopClient
from tests.support.speed import PATIENCE
from utils.catalogue import load_catalogue

POLL_S = 0.5
_MISSING_FOLLOWERS = re.compile(r"leads (\d+) of (?!\1)\d+ nodes")

# Takes the responses that approved an order begun after the fault. Returns what is wrong, or "".
Check = Callable[[list[Exchange]], str]


def unready_components(readiness: Mapping[str, Any]) -> dict[str, str]:
    """Returns the details of the components in a body of /readyz that are not ready or are missing a node."""
    return {
        name: part["detail"]
        for name, part in readiness["components"].items()
        if not part["ready"] or _MISSING_FOLLOWERS.search(part["detail"])
    }


class Healing:
    """A run may add its own `checks`."""

    def __init__(
        self,
        shop: ShopClient,
        recorder: Recorder,
        database_url: Callable[[], str],
        reported_unhealthy: Callable[[], list[str]],
    ) -> None:
        self._reported_unhealthy = reported_unhealthy
        self._shop, self._recorder, self._database_url = shop, recorder, database_url
        self.checks: dict[str, Check] = {
            "orders": lambda approvals: "" if approvals else "no new order is approved",
            "suggestions at checkout": _have_suggestions,
            "records": self._are_recorded,
            "/readyz": lambda _: self._is_ready(),
            "search": lambda _: self._finds(),
            "recommendations": lambda _: self._recommends(),
        }

    def wait(self, fault: str, timeout_s: float) -> dict[str, float]:
        """Returns the seconds that each check took to pass. Raises TimeoutError, which names those that never did."""
        recorder = self._recorder
        began_s, (purchases, exchanges) = recorder.now_s(), recorder.counts()
        took_s: dict[str, float] = {}
        while True:
            seen = recorder.seen_since(exchanges)
            new = set(list(recorder.history.purchases)[purchases:])
            approvals = [exchange for exchange in seen if exchange.end == APPROVED and exchange.key in new]
            problems = {name: check(approvals) for name, check in self.checks.items() if name not in took_s}
            waited_s = recorder.now_s() - began_s
            took_s |= {name: waited_s for name, problem in problems.items() if not problem}
            if not any(problems.values()):
                return took_s
            if waited_s > timeout_s * PATIENCE:
                listed = "; ".join(f"{name}: {problem}" for name, problem in problems.items() if problem)
                raise TimeoutError(f"not healed {waited_s:.0f} s after {fault}: {listed}")
            time.sleep(POLL_S)

    def _is_ready(self) -> str:
        # Overlapping probes keep a call in flight, which helps a channel to notice that its connection is dead. A lone
        # prober gets no such help, so the supervisor's probes must succeed before this check sends its own.
        if unhealthy := self._reported_unhealthy():
            return f"the supervisor's probes of {', '.join(unhealthy)} fail"
        status, body = self._shop.get("/readyz", TIMEOUT_S)
        if "components" not in body:
            return _describe(status, body)
        return ", ".join(f"{name} ({detail})" for name, detail in unready_components(body).items())

    def _finds(self) -> str:
        """The service caches no search results, so they come from PostgreSQL."""
        status, body = self._shop.get(search_path(DESCRIPTION_QUERY), TIMEOUT_S)
        return "" if body.get("books") else _describe(status, body)

    def _recommends(self) -> str:
        # Cached results outlive an outage, so the basket is one that nobody has asked for.
        basket = [book.book_id for book in random.sample(load_catalogue(), BASKET_BOOKS_MAX + 3)]
        status, body = self._shop.get(recommendations_path(basket), TIMEOUT_S)
        if "source" not in body:
            return _describe(status, body)
        if body["source"] == "vectors":
            return ""
        # Without the encoder's model, PostgreSQL has no vectors, and the fallback is the right response.
        is_right = self._exists("SELECT 1 FROM book_embeddings") is False
        return "" if is_right else "they do not come from PostgreSQL"

    def _are_recorded(self, approvals: list[Exchange]) -> str:
        order_ids = [approval.order_id for approval in approvals]
        is_recorded = order_ids and self._exists("SELECT 1 FROM order_records WHERE order_id = ANY(%s)", order_ids)
        return "" if is_recorded else "PostgreSQL has none of a new order"

    def _exists(self, query: str, *parameters: object) -> bool | None:
        """Returns whether the query finds a row, or None if PostgreSQL cannot tell."""
        try:
            with psycopg.connect(self._database_url(), connect_timeout=int(TIMEOUT_S)) as connection:
                return connection.execute(f"{query} LIMIT 1", parameters).fetchone() is not None
        except (psycopg.OperationalError, psycopg.errors.UndefinedTable):
            return None


def _have_suggestions(approvals: list[Exchange]) -> str:
    return "" if any(approval.has_suggestions for approval in approvals) else "no new order has any"


def _describe(status: int, body: Mapping[str, Any]) -> str:
    return f"{status} {body.get('error', {}).get('code', 'without results')}" if status else "no response"
