"""The people who use the shop during a run. All but the owner's bookkeeping goes through the Ingress, over HTTPS."""

import http.client
import re
import socket
import ssl

import httpx

from tests.faults.machines.cluster import CONTROL_ADDRESS, DOMAIN, KEYS
from tests.support.chaos.history import Purchase
from tests.support.chaos.live.customer import Customer
from tests.support.chaos.live.owner import Owner

# The storefront gives up on a request after this time, and sends it again (frontend/page/js/shop.js).
PAGE_TIMEOUT_S = 15.0
# People pause, because one host runs the four machines and the clients.
CUSTOMER_PAUSE_S = (0.5, 2.5)
OWNER_PAUSE_S = 0.2
_PASSWORD = "correct horse battery"


class IngressConnection(http.client.HTTPConnection):
    """Connects to the load balancer, because no DNS record names it."""

    def __init__(self, port: int) -> None:
        super().__init__(DOMAIN, port)
        self.default_port = port

    def connect(self) -> None:
        plain = socket.create_connection((CONTROL_ADDRESS, self.port), self.timeout)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock = _tls().wrap_socket(plain, server_hostname=DOMAIN)

    def getresponse(self) -> http.client.HTTPResponse:
        self.sock.settimeout(min(self.timeout, PAGE_TIMEOUT_S))
        return super().getresponse()


class UnhurriedCustomer(Customer):
    def _new_purchase(self) -> Purchase:
        self._closing.wait(self._random.uniform(*CUSTOMER_PAUSE_S))
        return super()._new_purchase()


class UnhurriedOwner(Owner):
    def _step(self, order_id: str) -> None:
        self._closing.wait(OWNER_PAUSE_S)
        super()._step(order_id)


def browser() -> httpx.Client:
    def name_server(request: httpx.Request) -> None:
        request.extensions["sni_hostname"] = request.headers["Host"] = DOMAIN

    return httpx.Client(
        base_url=f"https://{CONTROL_ADDRESS}",
        verify=_tls(),
        trust_env=False,
        timeout=PAGE_TIMEOUT_S,
        headers={"Referer": f"https://{DOMAIN}/office/"},
        event_hooks={"request": [name_server]},
    )


def set_password(link: str) -> None:
    with browser() as owner:
        _submit(owner, link.removeprefix(f"https://{DOMAIN}"), password=_PASSWORD, repeated=_PASSWORD)


def can_log_in() -> bool:
    """Logs in with a new browser, and looks a book up."""
    with browser() as owner:
        try:
            _submit(owner, "/office/login", password=_PASSWORD)
            return "Book A" in owner.get("/office/books/", params={"q": "Book A"}).text.partition("<tbody")[2]
        except httpx.HTTPError:
            return False


def _submit(owner: httpx.Client, path: str, **fields: str) -> None:
    (token, *_) = re.findall(r'name="csrf_token" value="(.*?)"', owner.get(path).raise_for_status().text)
    owner.post(path, data={"csrf_token": token, **fields})


def _tls() -> ssl.SSLContext:
    return ssl.create_default_context(cafile=KEYS / "ca.crt")
