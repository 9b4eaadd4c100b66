"""Packs the lab's page into one HTML file, which replays a recording without a server (page/js/saved.js)."""

import base64
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from lab import verification_steps

PAGE: Final = Path(__file__).with_name("page")
# The file has no HTTP headers, so it forbids network access by itself.
_POLICY: Final = "default-src 'none'; script-src 'unsafe-inline' data:; style-src 'unsafe-inline'; img-src data:"


def player_html(saved: Mapping[str, Any] | None = None) -> str:
    """Without `saved`, returns the template into which the live page puts its own recording."""
    # Browsers load no modules from file://, but do load them from data URLs, in which a relative import means nothing.
    modules = {
        f"lab/{path.name}": _data_url("text/javascript", _read(path).replace('from "./', 'from "lab/'))
        for path in sorted(PAGE.glob("js/*.js"))
    }
    modules[f"lab/{verification_steps.FILE_NAME}"] = _data_url("text/javascript", verification_steps.script())
    scripts = (
        f'<meta http-equiv="Content-Security-Policy" content="{_POLICY}">',
        f'<script type="application/json" id="saved">{_json(saved)}</script>',
        f'<script type="importmap">{_json({"imports": modules})}</script>',
        '<script type="module">import "lab/main.js";</script>',
    )
    html = _read(PAGE / "index.html").replace("icon.svg", _data_url("image/svg+xml", _read(PAGE / "icon.svg")))
    html = html.replace("old_browser.js", _data_url("text/javascript", _read(PAGE / "old_browser.js")))
    html = re.sub(r'<link rel="stylesheet" href="(.+?)">', lambda link: f"<style>{_read(PAGE / link[1])}</style>", html)
    return html.replace('<script type="module" src="js/main.js"></script>', "\n".join(scripts))


def _read(path: Path) -> str:
    return path.read_text(encoding="utf-8")


def _data_url(media_type: str, text: str) -> str:
    return f"data:{media_type};base64,{base64.b64encode(text.encode()).decode()}"


def _json(value: object) -> str:
    """Escapes "<", so that no text can end the script element."""
    return msgspec.json.encode(value).decode().replace("<", "\\u003c")
