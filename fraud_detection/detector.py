"""Compares an order with recent ones and applies the fraud rules.

Repeating an order never makes it look safer. Whatever counted against it is kept until its window has passed: the
card's position among the cards of its contact and address, the customer's highest pace, and the model's worst opinion.

A contact counts at an address from its order's check, so that concurrent orders see each other. It is retracted if the
order is refused. Otherwise a stranger could put a resident's order on hold without ordering anything.

Real and simulated orders are counted apart, so that test orders never count against a customer after going live.

This module does no I/O: the caller passes the time, which must be monotonic.
"""

import re
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

import msgspec

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.contacts import mailbox
from fraud_detection.fingerprint import Fingerprints
from fraud_detection.links import LinkWindow
from fraud_detection.rules import (
    BURST_WINDOW_S,
    CARDS_OF_TESTERS,
    LINKS_MAX,
    Assessment,
    OrderFacts,
    Signal,
    Suspect,
    Thresholds,
    assess_payment,
    assess_user,
)
from fraud_detection.velocity import Pace, VelocityWindow
from utils.domain.order import TEST_CARDS, Address
from utils.domain.spelling import compact

# An order is retried while its request is in flight, and an orchestrator has at most 1,024 such requests.
RECENT_ORDERS_MAX: Final = 4_096
# The numbers and single letters in an address's second line, such as those of "Flat 3B" or a parcel locker's customer.
_DOOR_MARKS: Final = re.compile(r"\d+|(?<![^\W\d])[^\W\d](?![^\W\d])")


class Detector:
    """Tracks hashes of recent customers, cards and addresses in memory. Replicas do not share their counts."""

    def __init__(self, config: FraudDetectionConfig, fingerprints: Fingerprints) -> None:
        self.thresholds = Thresholds(config.fraud_reject_score, config.fraud_review_score, config.fraud_copies_max)
        self._config = config
        self._fingerprints = fingerprints
        self._card_countries = dict(pair.split("=") for pair in config.fraud_card_countries)
        self._customers = VelocityWindow(config.fraud_window_s, config.fraud_window_keys_max)
        self._instruments = VelocityWindow(config.fraud_window_s, config.fraud_window_keys_max)
        self._customer_links = LinkWindow(config.fraud_link_window_s, config.fraud_link_keys_max, LINKS_MAX)
        self._address_links = LinkWindow(config.fraud_link_window_s, config.fraud_link_keys_max, LINKS_MAX)
        self._address_contacts = LinkWindow(BURST_WINDOW_S, config.fraud_link_keys_max, LINKS_MAX)
        # Maps the id of a recent order to the pairs of address and contact that it added to `_address_contacts`.
        self._counted: OrderedDict[str, list[tuple[bytes, bytes]]] = OrderedDict()
        # Maps the address of a card tester to the time at which it stops counting as one.
        self._testers: OrderedDict[bytes, float] = OrderedDict()
        self._recent: OrderedDict[tuple[str, bytes], Pace] = OrderedDict()
        # Maps the fingerprint of an order to the model's worst signal for it, and the time at which that expires.
        self._opinions: OrderedDict[bytes, tuple[Signal, float]] = OrderedDict()

    def check_user(self, facts: OrderFacts, now_s: float, order_id: str = "") -> Assessment:
        """Event D: counts the customer's order, and scores everything but the payment."""
        pace = self._pace(self._customers, self._customer(facts), now_s, order_id)
        suspect = Suspect(
            **vars(facts),
            customer_orders=pace.orders,
            interval_s=pace.interval_s,
            address_new_contacts=self._new_contacts(facts, now_s, order_id),
        )
        return assess_user(suspect, self.thresholds)

    def check_payment(self, facts: OrderFacts, user: Assessment, now_s: float, order_id: str = "") -> Assessment:
        """Event E: counts the card or account, and adds its signals to the result of `check_user`."""
        if facts.instrument is None:
            return user
        number = compact(facts.instrument.number)
        instrument = self._fingerprints.of(facts.instrument.kind, number)
        customer_position = address_position = 0
        has_tester = False
        if not _has_test_card(facts):
            customer_position = self._customer_links.observe(self._customer(facts), instrument, now_s)
            if place := self._place(facts, facts.billing_address):
                address_position = self._address_links.observe(place, instrument, now_s)
                has_tester = self._has_tester(place, min(customer_position, address_position), now_s)
        suspect = Suspect(
            **vars(facts),
            instrument_country=_country(facts.instrument.kind, number, self._card_countries),
            instrument_orders=self._pace(self._instruments, instrument, now_s, order_id).orders,
            customer_new_instruments=customer_position,
            address_new_instruments=address_position,
            address_has_tester=has_tester,
        )
        return assess_payment(suspect, user)

    def judge(self, facts: OrderFacts, now_s: float, order_id: str = "") -> Assessment:
        """Performs both checks of an order whose form is valid. If the user check fails, the payment is not checked."""
        user = self.check_user(facts, now_s, order_id)
        assessment = user if user.user_reasons else self.check_payment(facts, user, now_s, order_id)
        if assessment.user_reasons or assessment.payment_reasons:
            self.retract(order_id)
        return assessment

    def retract(self, order_id: str) -> None:
        """Stops counting a refused order towards a burst at its addresses. Its card and its pace still count."""
        for place, contact in self._counted.pop(order_id, ()):
            self._address_contacts.retract(place, contact)

    def worst_opinion(self, facts: OrderFacts, signal: Signal | None, now_s: float) -> Signal | None:
        """Records the model's signal, if any, and returns its heaviest one for this order within the link window.

        A model responds differently each time and sometimes fails, so a fraudster could otherwise retry until it does.
        """
        number = compact(facts.instrument.number) if facts.instrument else ""
        order = self._fingerprints.of("order", msgspec.json.encode((number, replace(facts, instrument=None))).decode())
        earlier, expires_s = self._opinions.get(order, (None, now_s))
        if earlier is not None and now_s < expires_s and (signal is None or signal.weight < earlier.weight):
            return earlier
        if signal is not None:
            self._opinions[order] = (signal, now_s + self._config.fraud_link_window_s)
            self._opinions.move_to_end(order)
            if len(self._opinions) > self._config.fraud_link_keys_max:
                self._opinions.popitem(last=False)
        return signal

    def _customer(self, facts: OrderFacts) -> bytes:
        return self._fingerprints.of(_counted_as(facts, "customer"), mailbox(facts.customer.contact))

    def _place(self, facts: OrderFacts, address: Address | None) -> bytes | None:
        """Identifies an address by its street, door and postal code, or its city if it has no code.

        Punctuation is ignored, and so are the words of the second line: "Flat 3" is the same door as "Apt. 3".
        Returns None without a street. Customers who collect their books need not give one, and are not neighbours.
        """
        if address is None or not address.street.strip():
            return None
        door = "".join(_DOOR_MARKS.findall(address.street2))
        house = "".join(filter(str.isalnum, f"{address.street} {address.zip or address.city}"))
        # The slash keeps flat 2 of house 1 apart from house 12.
        return self._fingerprints.of(_counted_as(facts, "address"), f"{house}/{door}")

    def _new_contacts(self, facts: OrderFacts, now_s: float, order_id: str) -> int:
        """Counts the contact at both addresses, because a fraudster may vary the billing address."""
        # Here each +tag counts as a new contact. A live shop sees no cards, and would otherwise miss a burst of tags.
        contact = self._fingerprints.of("contact", facts.customer.contact)
        addresses = () if _has_test_card(facts) else (facts.billing_address, facts.shipping_address)
        pairs = [(place, contact) for address in addresses if (place := self._place(facts, address))]
        self._counted[order_id] = pairs
        if len(self._counted) > RECENT_ORDERS_MAX:
            self._counted.popitem(last=False)
        return max((self._address_contacts.observe(place, contact, now_s) for place, contact in pairs), default=0)

    def _has_tester(self, place: bytes, cards: int, now_s: float) -> bool:
        """Remembers the address if this order's contact has used too many `cards` there."""
        if cards >= CARDS_OF_TESTERS:
            self._testers[place] = now_s + self._config.fraud_link_window_s
            self._testers.move_to_end(place)
            if len(self._testers) > self._config.fraud_link_keys_max:
                self._testers.popitem(last=False)
        return now_s < self._testers.get(place, now_s)

    def _pace(self, window: VelocityWindow, key: bytes, now_s: float, order_id: str) -> Pace:
        """Counts a recent `order_id` only once.

        The orchestrator retries while another service is down, and that must not make the customer look suspicious.
        """
        if (pace := self._recent.get((order_id, key))) is None:
            pace = window.observe(key, now_s)
            if order_id:
                self._recent[order_id, key] = pace
                # An order has one entry for its customer, and one for its card or account.
                if len(self._recent) > 2 * RECENT_ORDERS_MAX:
                    self._recent.popitem(last=False)
        return pace


def _counted_as(facts: OrderFacts, kind: str) -> str:
    return f"real {kind}" if facts.instrument is None else kind


def _has_test_card(facts: OrderFacts) -> bool:
    """Nobody can steal a published test card. Students try them all, and load clients use them with many contacts."""
    return facts.instrument is not None and compact(facts.instrument.number) in TEST_CARDS


def _country(kind: str, number: str, card_countries: Mapping[str, str]) -> str:
    """Returns the ISO 3166 alpha-2 code, or "" if it is unknown. Cards are matched by longest prefix."""
    if kind == "iban":
        return number[:2].upper()
    return next(
        (card_countries[number[:length]] for length in range(8, 0, -1) if number[:length] in card_countries), ""
    )
