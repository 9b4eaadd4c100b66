"""The service retries the model download while the hub fails, and can be stopped during the download."""

import asyncio
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psutil
import pytest

from suggestions import query_encoder
from suggestions.encoder import MODELS, Model
from suggestions.query_encoder import find_model


class Hub(ThreadingHTTPServer):
    """A fake model hub. The content of each file is simply the file's path.

    Requests block until `may_respond` is set, and the first `refusals` requests fail.
    """

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), HubHandler)
        self.refusals = 0
        self.requested = threading.Event()
        self.may_respond = threading.Event()
        self.may_respond.set()


class HubHandler(BaseHTTPRequestHandler):
    server: Hub

    def do_GET(self) -> None:
        self.server.requested.set()
        self.server.may_respond.wait()
        refused = self.server.refusals > 0
        self.server.refusals -= refused
        body = self.path.encode()
        self.send_response(404 if refused else 200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", f'"{abs(hash(self.path))}"')
        self.send_header("X-Repo-Commit", self.path.partition("/resolve/")[2].partition("/")[0])
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, *_arguments: object) -> None: ...


@pytest.fixture
def hub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hub]:
    with Hub() as hub:
        monkeypatch.setenv("HF_ENDPOINT", f"http://127.0.0.1:{hub.server_port}")
        monkeypatch.setenv("HF_HOME", str(tmp_path))
        # Some mirrors need so long for their first response that their users set a timeout of decades.
        monkeypatch.setenv("HF_HUB_ETAG_TIMEOUT", "1500000000")
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        threading.Thread(target=hub.serve_forever).start()
        yield hub
        hub.may_respond.set()
        hub.shutdown()


@pytest.mark.parametrize("model", MODELS.values(), ids=MODELS)
async def test_a_failed_download_is_retried_and_then_cached(
    hub: Hub, model: Model, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(query_encoder, "FETCH_RETRY_S", 0.01)
    hub.refusals = 1
    folder = await asyncio.wait_for(find_model("", model), 120)
    assert hub.refusals == 0
    paths = [f"/sentence-transformers/{model.name}/resolve/{model.revision}/{name}" for name in model.files]
    assert [(folder / name).read_text() for name in model.files] == paths
    hub.requested.clear()
    assert await find_model("", model) == folder
    assert not hub.requested.is_set()


async def test_cancellation_does_not_wait_for_the_hub(hub: Hub) -> None:
    hub.may_respond.clear()
    # Ignore child processes left by earlier tests.
    others = psutil.Process().children()
    finding = asyncio.create_task(find_model(""))
    assert await asyncio.to_thread(hub.requested.wait, 60)
    (fetching,) = {*psutil.Process().children()} - {*others}
    finding.cancel()
    with pytest.raises(asyncio.CancelledError):
        await finding
    assert await asyncio.to_thread(psutil.wait_procs, [fetching], 60) == ([fetching], [])


async def test_a_configured_directory_needs_no_download(hub: Hub, tmp_path: Path) -> None:
    assert await find_model(str(tmp_path)) == tmp_path
    assert not hub.requested.is_set()
