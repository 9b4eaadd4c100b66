"""HTTP headers that every response to a browser gets."""

import mimetypes
import re
from collections.abc import Callable, Mapping
from typing import Final

from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

# Only a Host header of this form is copied into a response. The first group is the host without its port.
HOST: Final = re.compile(r"([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]+)?")

# Some systems map .js to an obsolete MIME type.
mimetypes.add_type("text/javascript", ".js")


class PageHeaders:
    """ASGI middleware that adds the security headers to each response.

    `connect_to` takes a request's Host header and returns the origins that the page may connect to.
    """

    def __init__(self, app: ASGIApp, connect_to: Callable[[str], str], form_action: str = "'none'") -> None:
        self._app = app
        self._form_action = form_action
        self._connect_to = connect_to

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                # File names contain no content hash, so browsers must revalidate each file (usually a 304).
                headers.setdefault("Cache-Control", "no-cache")
                connect_to = self._connect_to(Headers(scope=scope).get("Host", ""))
                headers.update(security_headers(connect_to, self._form_action))
            await send(message)

        await self._app(scope, receive, send_with_headers)


def security_headers(connect_to: str, form_action: str = "'none'") -> Mapping[str, str]:
    """Returns headers that restrict the page to loading its own files and connecting to `connect_to`.

    Both arguments are Content-Security-Policy source lists. Forms may be sent to `form_action`.
    """
    policy = (
        "default-src 'none'",
        "script-src 'self'",
        "style-src 'self'",
        "img-src 'self'",
        f"connect-src {connect_to}",
        "base-uri 'none'",
        f"form-action {form_action}",
        "frame-ancestors 'none'",
    )
    return {
        "Content-Security-Policy": "; ".join(policy),
        "Cross-Origin-Opener-Policy": "same-origin",
        "Permissions-Policy": "camera=(), geolocation=(), microphone=(), payment=()",
        "Referrer-Policy": "no-referrer",
        "X-Content-Type-Options": "nosniff",
        "X-Frame-Options": "DENY",
    }
