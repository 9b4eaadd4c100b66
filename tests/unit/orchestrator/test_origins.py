"""A web page may read the API's responses if its origin is one of the configured origins, or an alias of one."""

import socket

import pytest
from flask import Flask
from flask_cors import CORS
from werkzeug.test import Client

from utils.api.origins import accept_host_aliases, origin_patterns

DEFAULT = ("http://localhost:8080", "http://127.0.0.1:8080")
PUBLIC = ("https://shop.example.org",)


def may_read(origin: str, host: str, origins: tuple[str, ...]) -> bool:
    """Sends a preflight and then a request, and checks that both responses agree."""
    app = Flask(__name__)
    app.get("/")(lambda: "")
    CORS(app, origins=origin_patterns(origins), allow_headers=["Prefer"])
    headers = {"Origin": origin, "Host": host}
    asked = {"Access-Control-Request-Method": "GET", "Access-Control-Request-Headers": "prefer"}
    client = Client(accept_host_aliases(app.wsgi_app, origins))
    responses = [client.options("/", headers=headers | asked), client.get("/", headers=headers)]
    (may,) = {response.headers.get("Access-Control-Allow-Origin") in {origin, "*"} for response in responses}
    return may


@pytest.mark.parametrize(
    ("origin", "host", "origins", "may"),
    [
        ("http://localhost:8080", "localhost:8081", DEFAULT, True),
        ("http://127.0.0.1:8080", "localhost:8081", DEFAULT, True),
        # The user opened the storefront using this machine's host name or IP address.
        ("http://nuc:8080", "nuc:8081", DEFAULT, True),
        ("http://NUC:8080", "nuc:8081", DEFAULT, True),
        ("http://nuc.local:8080", "nuc.local:8081", DEFAULT, True),
        ("http://192.0.2.7:8080", "192.0.2.7:8081", DEFAULT, True),
        ("http://[2001:db8::7]:8080", "[2001:db8::7]:8081", DEFAULT, True),
        (f"http://{socket.gethostname().lower()}:8080", f"{socket.gethostname()}:8081", DEFAULT, True),
        # These origins belong to another machine, or to another site on this machine.
        ("http://192.0.2.8:8080", "192.0.2.7:8081", DEFAULT, False),
        ("http://other:8080", "nuc:8081", DEFAULT, False),
        ("http://nuc:3000", "nuc:8081", DEFAULT, False),
        ("https://nuc:8080", "nuc:8081", DEFAULT, False),
        ("http://nuc", "nuc:8081", DEFAULT, False),
        ("null", "nuc:8081", DEFAULT, False),
        ("http://[nuc:8080", "nuc:8081", DEFAULT, False),
        ("http://nuc:x", "nuc:8081", DEFAULT, False),
        # An attacker's domain that resolves to this machine (DNS rebinding).
        ("http://rebound.example:8080", "rebound.example:8081", DEFAULT, False),
        # Aliases are accepted only when the configured origin is a loopback origin.
        ("http://nuc:8080", "nuc:8081", ("http://shop.example.org:8080",), False),
        ("https://shop.example.org", "api.example.org", PUBLIC, True),
        ("https://SHOP.example.org", "api.example.org", PUBLIC, True),
        ("https://shop-example.org", "api.example.org", PUBLIC, False),
        ("https://shop.example.org.evil.example", "api.example.org", PUBLIC, False),
        # Origins are not patterns. Only "*" on its own matches any origin.
        ("https://a.example.org", "api.example.org", ("https://*.example.org",), False),
        ("https:/evil.example.org", "api.example.org", ("https://*.example.org",), False),
        ("https://shopXexample.org", "api.example.org", ("https://shop.example.org", "http://[::1]:8080"), False),
        ("http://[::1]:8080", "localhost:8081", ("http://[::1]:8080",), True),
        ("https://anybody.example", "api.example.org", ("*",), True),
    ],
)
def test_which_origins_may_read_responses(origin: str, host: str, origins: tuple[str, ...], may: bool) -> None:
    assert may_read(origin, host, origins) is may
