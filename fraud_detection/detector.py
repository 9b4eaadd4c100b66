"""Compares an order with recent ones and applies the fraud rules.

This module does no I/O: the caller passes the time.
"""

from collections import OrderedDict
from collections.abc import Mapping
from typing import Any, Final

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.fingerprint import Fingerprints
from fraud_detection.links import LinkWindow
from fraud_detection.rules import LINKS_MAX, Assessment, OrderFacts, Suspect, Thresholds, assess
from fraud_detection.velocity import VelocityWindow
from utils.domain.spelling import compact

# An order is retried while its request is in flight, and an orchestrator has at most 1,024 such requests.
RECENT_ORDERS_MAX: Final = 4_096


class Detector:
    """Tracks hashes of recent customers, cards and addresses in memory. Replicas do not share their counts."""

    def __init__(self, config: FraudDetectionConfig, fingerprints: Fingerprints) -> None:
        self._fingerprints = fingerprints
        self._thresholds = Thresholds(config.fraud_reject_score, config.fraud_review_score, config.fraud_copies_max)
        self._card_countries = dict(pair.split("=") for pair in config.fraud_card_countries)
        self._customers = VelocityWindow(config.fraud_window_s, config.fraud_window_keys_max)
        self._instruments = VelocityWindow(config.fraud_window_s, config.fraud_window_keys_max)
        self._customer_links = LinkWindow(config.fraud_link_window_s, config.fraud_link_keys_max, LINKS_MAX)
        self._address_links = LinkWindow(config.fraud_link_window_s, config.fraud_link_keys_max, LINKS_MAX)
        self._recent: OrderedDict[tuple[str, bytes, bytes, bytes], dict[str, Any]] = OrderedDict()

    def judge(self, facts: OrderFacts, now_s: float, order_id: str = "") -> Assessment:
        """Records the order and scores it by the rules. `now_s` must be monotonic.

        A recent `order_id` with the same contact, address and card is not recorded again. The orchestrator retries
        while another service is down, and those retries must not make the customer look suspicious.
        """
        customer = self._fingerprints.of("customer", facts.customer.contact)
        instrument = address_hash = b""
        country = ""
        if facts.instrument is not None:
            number = compact(facts.instrument.number)
            instrument = self._fingerprints.of(facts.instrument.kind, number)
            country = _country(facts.instrument.kind, number, self._card_countries)
            address = facts.billing_address
            # An address is identified by its street and postal code, ignoring punctuation and the customer's name. If
            # there is no postal code, the city is used instead.
            place = "".join(filter(str.isalnum, f"{address.street} {address.zip or address.city}"))
            address_hash = self._fingerprints.of("address", place)
        key = (order_id, customer, instrument, address_hash)
        if (counts := self._recent.get(key)) is None:
            counts = self._observe(customer, instrument, address_hash, now_s)
            if order_id:
                self._recent[key] = counts
                if len(self._recent) > RECENT_ORDERS_MAX:
                    self._recent.popitem(last=False)
        return assess(Suspect(**vars(facts), instrument_country=country, **counts), self._thresholds)

    def _observe(self, customer: bytes, instrument: bytes, address: bytes, now_s: float) -> dict[str, Any]:
        """Records the order, and returns the fields of `Suspect` that compare it with earlier orders."""
        pace = self._customers.observe(customer, now_s)
        counts: dict[str, Any] = {"customer_orders": pace.orders, "interval_s": pace.interval_s}
        if instrument:
            counts["instrument_orders"] = self._instruments.observe(instrument, now_s).orders
            counts["customer_new_instruments"] = self._customer_links.observe(customer, instrument, now_s)
            counts["address_new_instruments"] = self._address_links.observe(address, instrument, now_s)
        return counts


def _country(kind: str, number: str, card_countries: Mapping[str, str]) -> str:
    """Returns the ISO 3166 alpha-2 code, or "" if it is unknown. Cards are matched by longest prefix."""
    if kind == "iban":
        return number[:2].upper()
    return next(
        (card_countries[number[:length]] for length in range(8, 0, -1) if number[:length] in card_countries), ""
    )
