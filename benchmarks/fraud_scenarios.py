"""Directed scenarios: customers who resemble fraudsters, and fraudsters who vary their contact.

How often they occur is unknown, so they are reported one by one, and do not count towards precision and recall. This
module must stay independent of the fraud rules.
"""

import random
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from benchmarks.fraud_behaviours import DAY_S, Labelled
from benchmarks.fraud_people import People, Person, plain
from fraud_detection.rules import Instrument, OrderFacts
from utils.domain.order import TEST_CARDS, Address, Customer, OrderItem

_PRICE_CENTS: Final = 1_500
_CLASS_SET: Final = 30
_NO_ADDRESS: Final = Address("", "", "", "", "")
# The storefront of a demonstration fills in this customer.
_ADA: Final = Person(
    customer=Customer("Ada Lovelace", "ada@example.com"),
    home=Address("Narva mnt 18", "Tartu", "Tartu County", "51009", "EE"),
    language="en-US",
    card="4111111111111111",
)
_RELAYS: Final = ("privaterelay.appleid.com", "icloud.com", "mozmail.com", "duck.com", "simplelogin.com")
_NAMES: Final = (
    "Sukarno",
    "Björk",
    "Teller",
    "王伟",
    "山田 太郎",
    "Ольга Кузнецова",
    "محمد علي",
    "김민준",
    "प्रिया शर्मा",
)


class Scenarios:
    """The same seed always gives the same orders."""

    def __init__(self, seed: int) -> None:
        self._people = People(random.Random(seed))

    def orders(self) -> list[Labelled]:
        """Returns all orders, sorted by time. Scenarios are two days apart, so that none affects another."""
        honest = (
            self._school, self._forwarding, self._association, self._american_browser, self._test_cards,
            self._one_card_family, self._hall, self._launch, self._relays, self._unusual_names, self._demo_order,
        )  # fmt: skip
        fraud = (self._tagged_contacts, self._new_contacts, self._one_destination)
        return [
            Labelled(2 * DAY_S * position + at_s, scenario.__name__.removeprefix("_"), scenario in fraud, facts)
            for position, scenario in enumerate((*honest, *fraud))
            for at_s, facts in _spaced(scenario())
        ]

    def _customer(self, name: str, contact: str) -> Person:
        return replace(self._people.person(), customer=Customer(name, contact))

    def _ordinary(self, number: int) -> Person:
        """Returns a person whose email address consists of their name and `number`."""
        name = self._people.name()
        return self._customer(name, f"{plain(name)}{number}@gmail.com")

    # Honest customers.

    def _school(self) -> Iterator[OrderFacts]:
        """A school orders a book for a whole year group."""
        yield _order(self._customer("Whitby School", "office@whitby-school.example.org"), copies=120)

    def _forwarding(self) -> Iterator[OrderFacts]:
        """A customer uses a forwarding service that also gives out disposable addresses."""
        yield _order(self._customer("Mari Maasikas", "books.mari@spamgourmet.com"))

    def _association(self) -> Iterator[OrderFacts]:
        """A parents' association orders for a class, from an address that is an abbreviation."""
        yield _order(self._customer("Maria Lopez", "ps88pta@gmail.com"), copies=_CLASS_SET)

    def _american_browser(self) -> Iterator[OrderFacts]:
        """Teachers in Estonia order for a class, with a nickname and a browser in American English."""
        for number in range(20):
            teacher = self._customer(self._people.name(), f"bookworm{number}@gmail.com")
            teacher = replace(teacher, home=self._people.address("EE", "#####"), language="en-US")
            yield _order(teacher, copies=_CLASS_SET)

    def _test_cards(self) -> Iterator[OrderFacts]:
        """A student tries each test card of the API's description."""
        student = replace(_ADA, customer=Customer("Test User", "student@example.com"))
        for card in TEST_CARDS:
            yield _order(replace(student, card=card))

    def _one_card_family(self) -> Iterator[OrderFacts]:
        """Six members of a family order with one card."""
        head = self._people.person()
        for number in range(6):
            yield _order(replace(head, customer=self._ordinary(number).customer))

    def _hall(self) -> Iterator[OrderFacts]:
        """After a lecture, the students of a hall of residence order the textbook."""
        hall = self._people.address("EE", "#####")
        for _ in range(40):
            yield _order(replace(self._people.person(), home=hall))

    def _launch(self) -> Iterator[OrderFacts]:
        """Guests of a book launch order for collection, and so give no address."""
        for _ in range(80):
            yield _order(replace(self._people.person(), home=_NO_ADDRESS))

    def _relays(self) -> Iterator[OrderFacts]:
        """Privacy relays give their users random addresses."""
        for domain in _RELAYS:
            person = self._people.person().with_contact(f"{self._people.random_word(10)}@{domain}")
            yield _order(person, copies=_CLASS_SET)

    def _unusual_names(self) -> Iterator[OrderFacts]:
        """Some names have only one word, or no Latin letters."""
        for number, name in enumerate(_NAMES):
            yield _order(self._customer(name, f"reader{number}@gmail.com"), copies=_CLASS_SET)

    def _demo_order(self) -> Iterator[OrderFacts]:
        """A student places the demonstration's order again and again."""
        for _ in range(20):
            yield _order(_ADA)

    # Fraudsters.

    def _tagged_contacts(self) -> Iterator[OrderFacts]:
        """A card tester adds a new tag to one email address for each card."""
        joe = self._customer("Joe Miller", "joe@example.com")
        for number in range(30):
            yield _order(replace(joe.with_contact(f"joe+{number}@example.com"), card=self._people.card()))

    def _new_contacts(self) -> Iterator[OrderFacts]:
        """A card tester invents a plausible customer for each card, at one address."""
        flat = self._people.address("EE", "#####")
        for number in range(30):
            yield _order(replace(self._ordinary(number), home=flat))

    def _one_destination(self) -> Iterator[OrderFacts]:
        """A fraudster gives each victim's billing address, and has every parcel sent to one flat."""
        flat = self._people.address("EE", "#####")
        for number in range(30):
            yield replace(_order(self._ordinary(number)), shipping_address=flat)


def _spaced(orders: Iterator[OrderFacts]) -> Iterator[tuple[float, OrderFacts]]:
    """A scenario places an order every 20 seconds."""
    for number, facts in enumerate(orders):
        yield 20.0 * number, facts


def _order(person: Person, copies: int = 1) -> OrderFacts:
    return OrderFacts(
        customer=person.customer,
        billing_address=person.home,
        items=[OrderItem("1984", copies)],
        amount_cents=copies * _PRICE_CENTS,
        instrument=Instrument("card", person.card),
        device_language=person.language,
    )
