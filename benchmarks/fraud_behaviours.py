"""Generates two weeks of honest and fraudulent orders. This module must stay independent of the fraud rules."""

import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from benchmarks.fraud_people import COUNTRIES, DISPOSABLE_MAIL, FREE_MAIL, People, Person
from fraud_detection.rules import Instrument, OrderFacts
from utils.catalogue import CatalogueBook
from utils.domain.order import Customer, OrderItem

DAY_S: Final = 86_400.0
DAYS: Final = 14
READERS: Final = 2_400
# The simulated load test is kept small, so that its orders do not outnumber the other honest orders. The size of the
# load test does not affect the measured precision.
LOAD_ORDERS: Final = 400
TEST_CARDS: Final = ("4111111111111111", "5555555555554444", "378282246310005", "4242424242424242")


@dataclass(frozen=True)
class Labelled:
    """An order with its ground-truth label."""

    at_s: float
    behaviour: str
    fraudulent: bool
    facts: OrderFacts
    # A mistyped card number fails the card check (event C), so the order never reaches event E.
    mistyped: bool = False


class Behaviours:
    """The same seed always gives the same orders."""

    def __init__(self, seed: int, catalogue: Sequence[CatalogueBook]) -> None:
        self._rng = random.Random(seed)
        self._people = People(self._rng)
        self._catalogue = catalogue
        self._dear = sorted(catalogue, key=lambda book: -book.price_cents)[: len(catalogue) // 5]

    def orders(self) -> list[Labelled]:
        """Returns all orders, sorted by time."""
        honest = (
            self._readers, self._libraries, self._families, self._dormitories, self._impatient, self._declined,
            self._load_client,
        )  # fmt: skip
        fraud = (
            self._throw_away, self._hoarders, self._card_testers, self._rings, self._single_hits, self._imitators
        )  # fmt: skip
        # Generate these two behaviours last. Otherwise their random draws would change the orders that a given seed
        # produces for the other behaviours.
        shared = (self._shared_addresses, self._movers)
        labelled = [
            Labelled(at_s, behaviour.__name__.removeprefix("_"), behaviour in fraud, facts)
            for behaviour in (*honest, *fraud, *shared)
            for at_s, facts in behaviour()
        ]
        labelled += [*self._retries(labelled), *self._mistyping()]
        return sorted(labelled, key=lambda order: order.at_s)

    def _moment(self) -> float:
        return self._rng.uniform(0, DAYS * DAY_S)

    def _times(self, counts: Sequence[int], pause_s: Callable[[], float]) -> Iterator[float]:
        """Yields the times of one customer's orders. The number of orders is drawn from `counts`."""
        at_s = self._moment()
        for _ in range(self._rng.choice(counts)):
            yield at_s
            at_s += pause_s()

    def _order(
        self, person: Person, basket: Sequence[tuple[CatalogueBook, int]], instrument: Instrument | None = None
    ) -> OrderFacts:
        return OrderFacts(
            customer=person.customer,
            billing_address=person.home,
            items=[OrderItem(book.title, quantity) for book, quantity in basket],
            amount_cents=sum(book.price_cents * quantity for book, quantity in basket)
            + self._rng.choice((0, 0, 499, 999)),
            instrument=instrument or Instrument("card", person.card),
            device_language=person.language,
        )

    def _few_books(self, most: int = 5) -> list[tuple[CatalogueBook, int]]:
        books = self._rng.sample(self._catalogue, self._rng.randint(1, most))
        return [(book, 1 if self._rng.random() < 0.9 else self._rng.randint(2, 4)) for book in books]

    # Honest customers.

    def _readers(self) -> Iterator[tuple[float, OrderFacts]]:
        """Some ordinary customers buy many presents, and some pay from a bank account in another country."""
        for _ in range(READERS):
            person = self._people.person()
            instrument = None
            if self._rng.random() < 0.15:
                abroad = self._rng.random() < 0.08
                country = self._rng.choice(COUNTRIES)[0] if abroad else person.home.country
                instrument = Instrument("iban", self._people.account(country))
            most = 14 if self._rng.random() < 0.08 else 5
            for at_s in self._times((1, 1, 1, 2, 3), partial(self._rng.expovariate, 1 / (2 * DAY_S))):
                yield at_s, self._order(person, self._few_books(most), instrument)

    def _libraries(self) -> Iterator[tuple[float, OrderFacts]]:
        """Libraries and schools order many copies of a book, or many books."""
        for _ in range(60):
            reader = self._people.person()
            domain = self._rng.choice(("tartu-library.ee", "school42.ee", "buch-stadt.de", "readingclub.org"))
            office = self._rng.choice(("orders", "purchasing", "info", "raamatukogu", "library"))
            school = self._rng.choice(("City Library", "Gymnasium No 2", "Reading Club", "Tartu 7. kool"))
            person = replace(reader, customer=Customer(school, f"{office}@{domain}"))
            for at_s in self._times(range(1, 5), partial(self._rng.uniform, 60, 1_200)):
                if self._rng.random() < 0.5:
                    basket = [(self._rng.choice(self._catalogue), self._rng.randint(15, 60))]
                else:
                    basket = [(book, self._rng.randint(1, 6)) for book in self._rng.sample(self._catalogue, 15)]
                yield at_s, self._order(person, basket)

    def _families(self) -> Iterator[tuple[float, OrderFacts]]:
        """Several people share a home and two cards."""
        for _ in range(40):
            head = self._people.person()
            second = self._people.card()
            for at_s in self._times(range(2, 6), partial(self._rng.expovariate, 1 / DAY_S)):
                name = f"{self._people.name().split()[0]} {head.customer.name.split()[-1]}"
                member = replace(
                    head,
                    customer=Customer(name, self._people.own_mail(name)),
                    card=self._rng.choice((head.card, second)),
                )
                yield at_s, self._order(member, self._few_books())

    def _dormitories(self) -> Iterator[tuple[float, OrderFacts]]:
        """Many students at one address order the same textbook."""
        for _ in range(2):
            house = self._people.address("EE", "#####")
            at_s = self._moment()
            textbook = self._rng.choice(self._dear)
            for _ in range(self._rng.randint(12, 30)):
                student = replace(self._people.person(), home=house)
                yield at_s, self._order(student, [(textbook, 1), *self._few_books(2)])
                at_s += self._rng.expovariate(1 / 1_800)

    def _impatient(self) -> Iterator[tuple[float, OrderFacts]]:
        """Impatient customers press the order button several times."""
        for _ in range(40):
            person = self._people.person()
            basket = self._few_books()
            for at_s in self._times(range(2, 7), partial(self._rng.uniform, 0.3, 20)):
                yield at_s, self._order(person, basket)

    def _declined(self) -> Iterator[tuple[float, OrderFacts]]:
        """A customer whose card is declined tries one or two other cards."""
        for _ in range(60):
            person = self._people.person()
            basket = self._few_books()
            for at_s in self._times((2, 2, 3), partial(self._rng.uniform, 20, 240)):
                yield at_s, self._order(replace(person, card=self._people.card()), basket)

    def _load_client(self) -> Iterator[tuple[float, OrderFacts]]:
        """A load test places hundreds of orders a minute, with a few customers and test cards."""
        customers = [
            replace(self._people.person(), customer=Customer(name, contact), language="en-US")
            for name, contact in (
                ("John Doe", "john@example.com"),
                ("User 1", "user1@example.com"),
                ("Test", "t@x.org"),
            )
        ]
        at_s = self._moment()
        for _ in range(LOAD_ORDERS):
            person = replace(self._rng.choice(customers), card=self._rng.choice(TEST_CARDS))
            yield at_s, self._order(person, [(self._rng.choice(self._catalogue), self._rng.randint(1, 20))])
            at_s += self._rng.expovariate(6)

    def _shared_addresses(self) -> Iterator[tuple[float, OrderFacts]]:
        """Some customers place a large order from a family or company email address."""
        for _ in range(120):
            person = self._people.person()
            person = person.with_contact(self._people.shared_mail())
            yield self._moment(), self._order(person, self._large())

    def _movers(self) -> Iterator[tuple[float, OrderFacts]]:
        """Customers who have just moved still have the bank account and browser language of their former country."""
        for _ in range(60):
            person = self._people.person()
            country, language, _ = self._rng.choice([each for each in COUNTRIES if each[0] != person.home.country])
            if self._rng.random() < 0.5:
                person = person.with_contact(self._people.shared_mail())
            person = replace(person, language=language)
            yield self._moment(), self._order(person, self._large(), Instrument("iban", self._people.account(country)))

    def _large(self) -> list[tuple[CatalogueBook, int]]:
        """Returns a basket with a few copies of each of ten expensive books."""
        return [(book, self._rng.randint(1, 3)) for book in self._rng.sample(self._dear, 10)]

    def _mistyping(self) -> Iterator[Labelled]:
        """Some customers get one digit of their card number wrong, up to eight times, before they type it correctly."""
        for _ in range(60):
            person = self._people.person()
            order = self._order(person, self._few_books())
            *typos, at_s = self._times((2, 2, 2, 3, 3, 4, 5, 7, 9), partial(self._rng.uniform, 5, 60))
            for typo_s in typos:
                digits = list(person.card)
                position = self._rng.randrange(len(digits))
                digits[position] = str((int(digits[position]) + self._rng.randint(1, 9)) % 10)
                typo = replace(order, instrument=Instrument("card", "".join(digits)))
                yield Labelled(typo_s, "mistyping", False, typo, mistyped=True)
            yield Labelled(at_s, "mistyping", False, order)

    # Fraudsters.

    def _retries(self, orders: Sequence[Labelled]) -> Iterator[Labelled]:
        """A quarter of all fraudulent orders are repeated once or twice, after one second to one hour."""
        for order in orders:
            if order.fraudulent and self._rng.random() < 0.25:
                for _ in range(self._rng.randint(1, 2)):
                    yield replace(order, at_s=order.at_s + 3_600 ** self._rng.random(), behaviour="retries")

    def _throw_away(self) -> Iterator[tuple[float, OrderFacts]]:
        """Some fraudsters use disposable email addresses."""
        for _ in range(90):
            person = self._people.person()
            person = person.with_contact(f"{self._people.random_word(8)}@{self._rng.choice(DISPOSABLE_MAIL)}")
            yield self._moment(), self._order(person, self._few_books(10))

    def _hoarders(self) -> Iterator[tuple[float, OrderFacts]]:
        """Some fraudsters order 100 or more copies of one book."""
        for _ in range(25):
            copies = self._rng.choice((100, 120, 150, 200, 250, 500, 1_000))
            yield self._moment(), self._order(self._people.person(), [(self._rng.choice(self._catalogue), copies)])

    def _card_testers(self) -> Iterator[tuple[float, OrderFacts]]:
        """Bots test stolen cards by ordering the cheapest books."""
        cheap = sorted(self._catalogue, key=lambda book: book.price_cents)[:20]
        for _ in range(7):
            person = self._bot()
            for at_s in self._times(range(25, 61), partial(self._rng.uniform, 1, 40)):
                if self._rng.random() < 0.05:
                    person = replace(person, customer=self._bot().customer)
                yield at_s, self._order(replace(person, card=self._people.card()), [(self._rng.choice(cheap), 1)])

    def _rings(self) -> Iterator[tuple[float, OrderFacts]]:
        """A fraud ring ships to one drop address over two days, using many names and stolen cards or accounts."""
        for _ in range(8):
            country, _, form = self._rng.choice(COUNTRIES)
            flat = self._people.address(country, form)
            language = self._abroad(country)
            for at_s in self._times(range(8, 21), partial(self._rng.expovariate, 1 / 5_400)):
                person = replace(self._bot(), home=flat, language=language)
                yield at_s, self._order(person, self._resold(), self._stolen(country))

    def _single_hits(self) -> Iterator[tuple[float, OrderFacts]]:
        """Some fraudsters place one large order with a stolen card or account."""
        for _ in range(70):
            country, _, form = self._rng.choice(COUNTRIES)
            person = replace(self._bot(), home=self._people.address(country, form), language=self._abroad(country))
            yield self._moment(), self._order(person, self._resold(), self._stolen(country))

    def _imitators(self) -> Iterator[tuple[float, OrderFacts]]:
        """Some fraudsters use a stolen card but otherwise order normally, so no rule can detect them."""
        for _ in range(15):
            yield self._moment(), self._order(self._people.person(), self._few_books(8))

    def _bot(self) -> Person:
        """Returns a fake identity with a machine-generated email address."""
        person = self._people.person()
        name = self._people.name()
        if self._rng.random() < 0.2:
            name = f"{self._people.random_word(6)} {self._people.random_word(7)}"
        local = self._people.random_word(self._rng.randint(8, 13))
        if self._rng.random() < 0.12:
            # Some fraudsters use an email address that is derived from someone else's name.
            local = self._people.own_mail(self._people.name()).partition("@")[0]
        return replace(person, customer=Customer(name, f"{local}@{self._rng.choice(FREE_MAIL)}"))

    def _resold(self) -> list[tuple[CatalogueBook, int]]:
        """Returns a basket for resale: many copies of a few expensive books."""
        books = self._rng.sample(self._dear, self._rng.randint(1, 4))
        return [(book, self._rng.randint(8, 60) // len(books) + 1) for book in books]

    def _stolen(self, country: str) -> Instrument:
        if self._rng.random() < 0.3:
            others = [other for other, _, _ in COUNTRIES if other != country]
            return Instrument("iban", self._people.account(self._rng.choice(others)))
        return Instrument("card", self._people.card())

    def _abroad(self, country: str) -> str:
        """Returns a fraudster's browser language, which usually does not match `country`."""
        if self._rng.random() < 0.25:
            return next(language for code, language, _ in COUNTRIES if code == country)
        return self._rng.choice(("en-US", "en-US", "pt-BR", "vi-VN", "ru-RU", "en-NG", "en"))
