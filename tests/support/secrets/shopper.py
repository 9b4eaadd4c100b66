"""A test customer that records the sensitive values in its requests, so that tests can search for leaks."""

import itertools
import uuid
from typing import Any, Self

import httpx
from stdnum import iban, luhn

from tests.support.orchestrator.fakes import body
from tests.support.plain_socket import answered
from tests.support.secrets.marks import Mark, ShortMark, card

TIMEOUT_S = 60.0
# An American Express CVV has four digits. 0979 cannot occur in a time of day, so no timestamp matches this CVV.
CVV = ShortMark("security code", "0979")
EXPIRY = ShortMark("expiry date", "11/97")
# These personal details appear in no other test. Every order contains them, so a few marks cover all orders.
USER = {"name": "Ottoline Vandermeer", "contact": "ottoline.vandermeer@example.com"}
ADDRESS = {"street": "17 Larkspurgate", "city": "Wetherfordham", "state": "Kent", "zip": "SW1A 1AA", "country": "UK"}
WORDS = {"giftMessage": "For my dear aunt Philippa", "userComment": "Leave it with the blacksmith"}
PERSONAL = [
    *(Mark(f"customer's {name}", value) for name, value in (USER | WORDS).items()),
    *(Mark(f"customer's {name}", ADDRESS[name]) for name in ("street", "city")),
]

Order = dict[str, Any]


class Shopper:
    """Sends orders, each with a unique card, and records every response."""

    def __init__(self, orchestrator_url: str) -> None:
        self._url = httpx.URL(orchestrator_url)
        self._serials = itertools.count(1)
        self.marks: list[Mark | ShortMark] = [CVV, EXPIRY, *PERSONAL]
        self.responses: list[tuple[str, bytes]] = []
        self.http = httpx.Client(base_url=self._url, timeout=TIMEOUT_S, trust_env=False)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.http.close()

    def card(self, name: str) -> dict[str, str]:
        number = f"37{next(self._serials) * 7_919_017:012d}"
        number += luhn.calc_check_digit(number)
        self.marks.append(card(name, number))
        return {"number": number, "expirationDate": EXPIRY.value, "cvv": CVV.value}

    def text(self, name: str) -> str:
        """Returns a unique string and registers it as a mark called `name`."""
        value = f"MARK{next(self._serials):04d}{uuid.uuid4().hex}"
        self.marks.append(Mark(name, value))
        return value

    def account(self, name: str) -> dict[str, str]:
        basic = f"37040044{next(self._serials) * 7_919_017:010d}"
        number = f"DE{iban.calc_check_digits(f'DE00{basic}')}{basic}"
        self.marks.append(Mark(name, number[:-4]))
        return {"iban": number}

    def order(self, name: str, **changes: Any) -> Order:
        """Returns an order with a new card, contact and address. Many cards with one contact or address are fraud."""
        serial = next(self._serials)
        user = USER | {"contact": f"{serial}.{USER['contact']}"}
        address = ADDRESS | {"street": f"Flat {serial}, {ADDRESS['street']}"}
        items = [{"name": "Book A", "quantity": 1}]
        usual = {"creditCard": self.card(name), "user": user, "billingAddress": address, "items": items, **WORDS}
        return body(**{**usual, **changes})

    def send(self, name: str, method: str, path: str, **request: Any) -> httpx.Response:
        response = self.http.request(method, path, **request)
        received = f"{response.status_code} {response.headers}\n".encode() + response.content
        self.responses.append((f"the response to {name}", received))
        return response

    def checkout(self, name: str, order: Order, path: str = "/checkout", **headers: str) -> httpx.Response:
        return self.send(name, "POST", path, json=order, headers=headers)

    def raw(self, name: str, request: bytes) -> bytes:
        """Sends raw bytes and returns all that the server sends until it closes the connection."""
        assert self._url.port is not None
        received = answered(self._url.host, self._url.port, request, TIMEOUT_S)
        self.responses.append((f"the response to {name}", received))
        return received
