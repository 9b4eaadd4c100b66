"""The fraud rules for the user check (event D) and the payment check (event E).

The rules compute a risk score from 0 to 100, with reasons.

A *decisive* signal rejects an order by itself. The other signals fall into seven kinds, and each kind's contribution to
the score is capped. A rejection therefore normally needs signals of several kinds, and it always needs a *strong*
signal (marked *). Signals that honest customers also trigger, such as a company address or a large order, cause at most
a manual review.

A live shop sees no card or account, so it has only guesses: the look of a name or an email address, and the model's
opinion of them. There, only a decisive signal rejects an order, and any other high score holds it for review.

PACE and BURST raise the score, but never decide a rejection. Load clients order quickly, and so do the students of one
hall of residence. BURST alone reaches the default threshold for a review.

LINKS goes by a card's position among the new cards and accounts of its contact or address: card testers use a new card
each time, while frequent customers do not. The seventh card remains the seventh if it is used again within a day.
Neither LINKS nor BURST counts an order that is paid with one of the published test cards.

The shop has no exchange rates. The amount therefore counts only in currencies whose unit is worth about a euro.

| kind (cap) | signal | weight | event |
|---|---|---|---|
| decisive | contact at a disposable or suspicious domain | 100 | D |
| | `copies_max` copies of one title or more | 100 | D |
| CONTACT (75) | the email address looks random * | 40 | D |
| | the email address does not match the name | 10 | D |
| | the name looks random * | 30 | D |
| | the name does not look random but has digits, or is unpronounceable | 10 | D |
| BASKET (40) | amount from 400.00 EUR, CHF, GBP or USD; with 8 copies or more of one title | 20; 30 | D |
| | more than 20 copies of one title | 10 | D |
| | 50 books or more in all | 5 | D |
| PLACE (45) | the card's or account's country, where known, is not the billing country | 35 | E |
| PACE (10) | the customer ordered more than 10 times in the window; more than 100 | 5; 10 | D |
| | two of the customer's orders were less than 2 s apart | 5 | D |
| | the card or account was used more than 10 times in the window; more than 100 | 5; 10 | E |
| BURST (60) | an address's 5th new contact within 15 minutes, without refused orders | 60 | D |
| LINKS (80) | a contact's 5th, 6th new card or account within a day * | 40; 65 | E |
| | a contact's 2nd, 3rd, if the email address looks random * | 15; 30 | E |
| | an address's 4th, 7th * new card or account within a day | 10; 25 | E |
| | instead, any card or account at an address where one contact has used its 7th * | 55 | E |
| MODEL | the generative model's score *, at most FRAUD_AI_WEIGHT_MAX | 0 to 30 | E |
"""

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, Literal

from fraud_detection.contacts import looks_random, odd_name, random_name, unlike_name
from fraud_detection.domains import domain_of, is_disposable, is_suspicious
from utils.domain.money import CURRENCY_CODE, format_cents
from utils.domain.order import Address, Customer, OrderItem, Reason

DECISIVE: Final = 100

_AMOUNT_CENTS_HIGH: Final = 40_000
_CURRENCIES_LIKE_EURO: Final = frozenset({"EUR", "CHF", "GBP", "USD"})
# Resellers buy many copies of one title, while ordinary customers buy many different titles.
_COPIES_OF_RESELLERS: Final = 8
_COPIES_USUAL: Final = 20
_BOOKS_MANY: Final = 50
_PACE_WEIGHTS: Final = ((100, 10), (10, 5))
_INTERVAL_S_MIN: Final = 2.0
_CUSTOMER_LINK_WEIGHTS: Final = ((6, 65), (5, 40))
# Honest customers try another card after a decline, so two or three cards add risk only if the email looks random.
_RANDOM_CONTACT_LINK_WEIGHTS: Final = (*_CUSTOMER_LINK_WEIGHTS, (3, 30), (2, 15))
# A random-looking email address scores 50. In a hall of residence, the many cards must not raise that to a rejection.
_ADDRESS_LINK_WEIGHTS: Final = ((7, 25), (4, 10))
# A card tester who changes their contact is still at the same address.
CARDS_OF_TESTERS: Final = 7
_TESTED_ADDRESS_WEIGHT: Final = 55
# Four people of one household may well order together.
_BURST_WEIGHTS: Final = ((5, 60),)
BURST_WINDOW_S: Final = 900.0
# The European Union uses these codes in place of those of ISO 3166.
_ISO_CODES: Final = {"UK": "GB", "EL": "GR"}
# The detector stops counting a contact's or an address's links at this value, because no rule needs a higher count.
LINKS_MAX: Final = 16


class SignalKind(enum.Enum):
    DECISIVE = 0
    CONTACT = 1
    BASKET = 2
    PLACE = 3
    PACE = 4
    LINKS = 5
    MODEL = 6
    BURST = 7


# The maximum score for each kind of signal. Apart from DECISIVE, only LINKS can reach the default rejection threshold
# alone. For that, one contact must use seven new cards at one address. The servicer applies a further, configurable cap
# to MODEL.
CAPS: Final = {
    SignalKind.DECISIVE: DECISIVE,
    SignalKind.CONTACT: 75,
    SignalKind.BASKET: 40,
    SignalKind.PLACE: 45,
    SignalKind.PACE: 10,
    SignalKind.LINKS: 80,
    SignalKind.MODEL: 50,
    SignalKind.BURST: 60,
}


_KINDS_THAT_NEVER_REJECT: Final = frozenset({SignalKind.PACE, SignalKind.BURST})
_STRONG_KINDS: Final = frozenset({SignalKind.DECISIVE, SignalKind.MODEL})
# Each of these signals counts as strong from the given weight upwards. An address reaches its threshold with seven new
# cards, which is more than a family would use.
_STRONG_WEIGHTS: Final = {"random_contact": 1, "random_name": 1, "many_cards": 1, "many_cards_at_address": 25}


@dataclass(frozen=True)
class Signal:
    """A finding that raises the risk score. A signal's message must not accuse the customer."""

    kind: SignalKind
    reason: Reason
    weight: int

    @property
    def strong(self) -> bool:
        """Whether this signal can justify a rejection. An order without a strong signal is never rejected."""
        return self.kind in _STRONG_KINDS or self.weight >= _STRONG_WEIGHTS.get(self.reason.code, DECISIVE)


@dataclass(frozen=True)
class Instrument:
    """A card or bank account. The detector stores only a hash of the number, and the repr omits it."""

    kind: Literal["card", "iban"]
    number: str = field(repr=False)


@dataclass(frozen=True)
class OrderFacts:
    customer: Customer
    billing_address: Address
    items: Sequence[OrderItem]
    amount_cents: int
    # None with a real payment method.
    instrument: Instrument | None
    # No rule reads this field, because people in every country use browsers in American English.
    device_language: str = ""
    currency: str = CURRENCY_CODE
    # None unless the parcel goes to an address other than the billing address.
    shipping_address: Address | None = None


@dataclass(frozen=True, kw_only=True)
class Suspect(OrderFacts):
    """An order together with the counts that `Detector` has collected for it."""

    # The country of the card or account is an ISO 3166 alpha-2 code, or empty if the country is not known.
    instrument_country: str = ""
    # These fields count the orders in the velocity window, including this order.
    customer_orders: int = 0
    instrument_orders: int = 0
    # The shortest time between the customer's recent orders, or None for the customer's first order.
    interval_s: float | None = None
    # The position of this order's card or account among those recently used with this contact, and with this address.
    customer_new_instruments: int = 0
    address_new_instruments: int = 0
    # The position of this order's contact among those that used one of its addresses within BURST_WINDOW_S.
    address_new_contacts: int = 0
    # Whether one contact has recently used CARDS_OF_TESTERS new cards or accounts at the billing address.
    address_has_tester: bool = False


@dataclass(frozen=True)
class Thresholds:
    reject_score: int
    review_score: int
    copies_max: int


@dataclass(frozen=True)
class Assessment:
    user_signals: tuple[Signal, ...]
    payment_signals: tuple[Signal, ...]
    thresholds: Thresholds
    score: int = field(init=False)
    # Whether the order has a real payment method.
    is_live: bool = False

    def __post_init__(self) -> None:
        object.__setattr__(self, "score", self._score(self.signals))

    @property
    def signals(self) -> tuple[Signal, ...]:
        return self.user_signals + self.payment_signals

    @property
    def review(self) -> bool:
        """Whether the order passes but needs a manual review."""
        review_score, reject_score = self.thresholds.review_score, self.thresholds.reject_score
        if self.is_live:
            # A score that is capped in place of a rejection must be reviewed, however the thresholds are set.
            review_score = min(review_score, reject_score - 1)
        return review_score <= self.score < reject_score

    @property
    def user_reasons(self) -> tuple[Reason, ...]:
        """Returns the reasons for failing the user check (event D). The result is empty if the check passes."""
        return self._reasons(self.user_signals)

    @property
    def payment_reasons(self) -> tuple[Reason, ...]:
        """Returns the reasons for failing the payment check (event E), if any. The score includes event D's signals."""
        if not self.payment_signals or self.user_reasons:
            return ()
        return self._reasons(self.signals)

    def with_payment_signal(self, signal: Signal) -> "Assessment":
        assert signal.weight >= 0, "a signal never lowers the risk"
        return replace(self, payment_signals=(*self.payment_signals, signal))

    def _score(self, signals: Sequence[Signal]) -> int:
        """Returns the sum of the capped weights, which stays below the rejection threshold unless they may reject."""
        reject_score = self.thresholds.reject_score
        weights = _capped_weights(signals)
        deciding = sum(weight for kind, weight in weights.items() if kind not in _KINDS_THAT_NEVER_REJECT)
        has_grounds = SignalKind.DECISIVE in weights if self.is_live else any(signal.strong for signal in signals)
        rejects = has_grounds and deciding >= reject_score
        return min(sum(weights.values()), 100 if rejects else reject_score - 1)

    def _reasons(self, signals: Sequence[Signal]) -> tuple[Reason, ...]:
        """Returns the reasons for a rejection: the decisive signals if any, otherwise the strong ones."""
        if self._score(signals) < self.thresholds.reject_score:
            return ()
        decisive = [signal for signal in signals if signal.kind is SignalKind.DECISIVE]
        return tuple(
            Reason(f"fraud_{signal.reason.code}", f"We suspect fraud: {signal.reason.message}.", signal.reason.field)
            for signal in decisive or signals
            if signal.strong
        )


def assess_user(suspect: Suspect, thresholds: Thresholds) -> Assessment:
    """Applies the rules of event D."""
    basket = _basket_signals(suspect, thresholds.copies_max)
    signals = (*_contact_signals(suspect), *basket, *_user_pace_signals(suspect))
    return Assessment(signals, (), thresholds, is_live=suspect.instrument is None)


def assess_payment(suspect: Suspect, user: Assessment) -> Assessment:
    """Applies the rules of event E, and adds their signals to those of event D."""
    return replace(user, payment_signals=tuple(_payment_signals(suspect)))


def assess(suspect: Suspect, thresholds: Thresholds) -> Assessment:
    return assess_payment(suspect, assess_user(suspect, thresholds))


def _contact_signals(suspect: Suspect) -> Iterator[Signal]:
    contact, name = suspect.customer.contact, suspect.customer.name
    domain = domain_of(contact)
    if is_disposable(domain):
        message = f"{domain} is a disposable email provider; please use another address"
        yield _signal(SignalKind.DECISIVE, "disposable_contact", message, DECISIVE, "/user/contact")
    elif is_suspicious(domain):
        message = f"we do not accept orders from {domain}"
        yield _signal(SignalKind.DECISIVE, "suspicious_contact", message, DECISIVE, "/user/contact")
    if looks_random(contact, name):
        message = "the email address looks random; please use another one"
        yield _signal(SignalKind.CONTACT, "random_contact", message, 40, "/user/contact")
    if unlike_name(contact, name):
        yield _signal(
            SignalKind.CONTACT, "unlike_name", "the email address does not match the name", 10, "/user/contact"
        )
    if random_name(name):
        yield _signal(SignalKind.CONTACT, "random_name", "the name looks random", 30, "/user/name")
    elif odd_name(name):
        yield _signal(SignalKind.CONTACT, "odd_name", "the name is unusual", 10, "/user/name")


def _basket_signals(suspect: Suspect, copies_max: int) -> Iterator[Signal]:
    copies: dict[str, int] = {}
    for item in suspect.items:
        copies[item.title] = copies.get(item.title, 0) + item.quantity
    most, books = max(copies.values(), default=0), sum(copies.values())
    if most >= copies_max:
        message = f"{copies_max} or more copies of one book cannot be ordered online; please call us"
        yield _signal(SignalKind.DECISIVE, "bulk_order", message, DECISIVE, "/items")
    elif most > _COPIES_USUAL:
        yield _signal(SignalKind.BASKET, "many_copies", f"the order has {most} copies of one book", 10, "/items")
    if suspect.currency in _CURRENCIES_LIKE_EURO and suspect.amount_cents >= _AMOUNT_CENTS_HIGH:
        weight = 30 if most >= _COPIES_OF_RESELLERS else 20
        message = f"the amount of {format_cents(suspect.amount_cents, suspect.currency)} is high"
        yield _signal(SignalKind.BASKET, "high_amount", message, weight)
    if books >= _BOOKS_MANY:
        yield _signal(SignalKind.BASKET, "many_books", f"the order has {books} books", 5, "/items")


def _user_pace_signals(suspect: Suspect) -> Iterator[Signal]:
    if weight := _step(suspect.address_new_contacts, _BURST_WEIGHTS):
        message = "many different email addresses or phone numbers ordered for this address within minutes"
        yield _signal(SignalKind.BURST, "many_contacts_at_address", message, weight)
    if weight := _step(suspect.customer_orders - 1, _PACE_WEIGHTS):
        yield _signal(SignalKind.PACE, "customer_velocity", "this customer orders very often", weight, "/user/contact")
    if suspect.interval_s is not None and suspect.interval_s < _INTERVAL_S_MIN:
        yield _signal(
            SignalKind.PACE, "quick_repeat", "this customer placed orders in quick succession", 5, "/user/contact"
        )


def _payment_signals(suspect: Suspect) -> Iterator[Signal]:
    earlier_orders = suspect.instrument_orders - 1
    weight = _step(earlier_orders, _PACE_WEIGHTS)
    if weight:
        yield _signal(SignalKind.PACE, "payment_velocity", "this card or account is used very often", weight)
    if _differ(suspect.instrument_country, suspect.billing_address.country):
        message = "the card or account is not from the billing country"
        yield _signal(SignalKind.PLACE, "payment_country_mismatch", message, 35)
    yield from _link_signals(suspect)


def _link_signals(suspect: Suspect) -> Iterator[Signal]:
    is_random = looks_random(suspect.customer.contact, suspect.customer.name)
    link_weights = _RANDOM_CONTACT_LINK_WEIGHTS if is_random else _CUSTOMER_LINK_WEIGHTS
    contact_weight = _step(suspect.customer_new_instruments, link_weights)
    if contact_weight:
        message = "this contact paid with many different cards or accounts"
        yield _signal(SignalKind.LINKS, "many_cards", message, contact_weight, "/user/contact")
    address_weight = _step(suspect.address_new_instruments, _ADDRESS_LINK_WEIGHTS)
    if suspect.address_has_tester:
        address_weight = _TESTED_ADDRESS_WEIGHT
    if address_weight:
        message = "many different cards or accounts were used with this address"
        yield _signal(SignalKind.LINKS, "many_cards_at_address", message, address_weight, "/billingAddress")


def _signal(kind: SignalKind, code: str, message: str, weight: int, field: str = "") -> Signal:
    return Signal(kind, Reason(code, message, field), weight)


def _step(value: int, weights: Sequence[tuple[int, int]]) -> int:
    return next((weight for least, weight in weights if value >= least), 0)


def _capped_weights(signals: Sequence[Signal]) -> dict[SignalKind, int]:
    by_kind: dict[SignalKind, int] = {}
    for signal in signals:
        by_kind[signal.kind] = by_kind.get(signal.kind, 0) + signal.weight
    return {kind: min(CAPS[kind], weight) for kind, weight in by_kind.items()}


def _differ(code: str, country: str) -> bool:
    """Returns whether the arguments are two different country codes.

    Returns False if `country` is a name rather than a code, such as 中国.
    """
    written = country.strip().upper()
    return bool(code) and len(written) == 2 and written.isascii() and code != _ISO_CODES.get(written, written)
