"""HTTP headers that every response to a browser gets."""

import mimetypes
import re
from collections.abc import Mapping
from typing import Final

from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

# Only a Host header of this form is copied into a response. The first group is the host without its port.
HOST: Final = re.compile(r"([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]+)?")

# Some systems map .js to an obsolete MIME type.
mimetypes.add_type("text/javascript", ".js")


class PageHeaders:
    """ASGI middleware that adds the security headers to each response."""

    def __init__(self, app: ASGIApp, form_action: str = "'none'") -> None:
        self._app = app
        self._headers = security_headers(form_action=form_action)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                # File names contain no content hash, so browsers must revalidate each file (usually a 304).
                headers.setdefault("Cache-Control", "no-cache")
                headers.update(self._headers)
            await send(message)

        await self._app(scope, receive, send_with_headers)


def security_headers(*, form_action: str = "'none'") -> Mapping[str, str]:
    """Returns headers that restrict the page to its own origin.

    Forms may be sent to `form_action`, which is a Content-Security-Policy source list.
    """
    policy = (
        "default-src 'none'",
        "script-src 'self'",
        "style-src 'self'",
        "img-src 'self'",
        "connect-src 'self'",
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
