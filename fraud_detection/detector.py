"""Compares an order with recent ones and applies the fraud rules.

This module does no I/O: the caller passes the time.
"""

from collections.abc import Mapping

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.fingerprint import Fingerprints
from fraud_detection.links import LinkWindow
from fraud_detection.rules import LINKS_MAX, Assessment, OrderFacts, Suspect, Thresholds, assess
from fraud_detection.velocity import VelocityWindow
from utils.domain.spelling import compact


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

    def judge(self, facts: OrderFacts, now_s: float) -> Assessment:
        """Records the order and scores it by the rules. `now_s` must be monotonic."""
        customer = self._fingerprints.of("customer", facts.customer.contact)
        pace = self._customers.observe(customer, now_s)
        if facts.instrument is None:
            suspect = Suspect(**vars(facts), customer_orders=pace.orders, interval_s=pace.interval_s)
            return assess(suspect, self._thresholds)
        number = compact(facts.instrument.number)
        instrument = self._fingerprints.of(facts.instrument.kind, number)
        address = facts.billing_address
        # An address is identified by its street and postal code, ignoring punctuation and the customer's name. If there
        # is no postal code, the city is used instead.
        place = "".join(filter(str.isalnum, f"{address.street} {address.zip or address.city}"))
        address_hash = self._fingerprints.of("address", place)
        return assess(
            Suspect(
                **vars(facts),
                instrument_country=_country(facts.instrument.kind, number, self._card_countries),
                customer_orders=pace.orders,
                interval_s=pace.interval_s,
                instrument_orders=self._instruments.observe(instrument, now_s).orders,
                customer_new_instruments=self._customer_links.observe(customer, instrument, now_s),
                address_new_instruments=self._address_links.observe(address_hash, instrument, now_s),
            ),
            self._thresholds,
        )


def _country(kind: str, number: str, card_countries: Mapping[str, str]) -> str:
    """Returns the ISO 3166 alpha-2 code, or "" if it is unknown. Cards are matched by longest prefix."""
    if kind == "iban":
        return number[:2].upper()
    return next(
        (card_countries[number[:length]] for length in range(8, 0, -1) if number[:length] in card_countries), ""
    )
