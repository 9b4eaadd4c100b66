"""Every installed package is pinned by hash and listed in the SBOM, which `make audit` checks."""

import json
import re
import subprocess
import threading
import tomllib
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from deploy.compose_file import ROOT

pytestmark = pytest.mark.not_in_ci

IN_IMAGES = {
    "bookstore-services": {"python3"},
    "bookstore-suggestions": {"python3", "python3-torch"},
    "bookstore-postgres": {"postgresql-17", "postgresql-17-pgvector"},
    "bookstore-frontend": {"nginx-light"},
    "bookstore-etcd": {"etcd-server"},
    "bookstore-caddy": {"ca-certificates", "openssl"},
}
INSTALLERS = (*sorted((ROOT / "docker").glob("*.Dockerfile")), ROOT / "Makefile", ROOT / "setup.mk")


def make(target: str, *settings: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["make", target, *settings], cwd=ROOT, capture_output=True, text=True, check=False, timeout=100
    )


def test_nothing_is_installed_without_a_hash() -> None:
    lines = [line for path in INSTALLERS for line in path.read_text().splitlines()]
    by_pip = [line for line in lines if re.search("pip (install|sync)", line) and "--help" not in line]
    by_uv = [line for line in lines if re.search(r"uv\)?\"? (sync|export)", line, re.IGNORECASE)]
    assert len(by_pip) == 6
    assert len(by_uv) == 4
    assert all("--require-hashes" in line for line in by_pip)
    assert all("--locked" in line for line in by_uv)


def test_every_locked_package_has_a_hash() -> None:
    packages = tomllib.loads((ROOT / "uv.lock").read_text())["package"]
    from_registry = [package for package in packages if "registry" in package["source"]]
    assert len(from_registry) > 100
    for package in from_registry:
        files = [*package.get("wheels", ()), *([package["sdist"]] if "sdist" in package else ())]
        # The lock file lists no files for torch, because torch is installed from Debian's package.
        assert bool(files) == (package["name"] != "torch")
        assert all(file["hash"].startswith("sha256:") for file in files)


def test_the_list_of_packages_has_what_images_contain_with_hashes() -> None:
    made = make("sbom")
    assert made.returncode == 0, made.stderr
    listed = json.loads((ROOT / "build" / "sbom.json").read_text())
    assert (listed["bomFormat"], listed["specVersion"]) == ("CycloneDX", "1.5")
    locked, installed = of_kind(listed, "pypi"), of_kind(listed, "deb/debian")
    assert {"grpcio", "cryptography", "flask", "sentence-transformers"} <= locked.keys()
    assert not {"pytest", "ruff"} & locked.keys()
    for image, packages in IN_IMAGES.items():
        if f"packages of {image} are not" in made.stdout:
            continue
        found = {name for name, images in installed.items() if image in images}
        assert {"libc6", *packages} <= found, image
    if "packages of bookstore-caddy are not" not in made.stdout:
        assert {**installed, **of_kind(listed, "conda"), **of_kind(listed, "golang")}["caddy"] == {"bookstore-caddy"}


def of_kind(listed: dict[str, Any], kind: str) -> dict[str, set[str]]:
    """Maps each SBOM package of this kind to the images that contain it. A package may have no images listed."""
    found: dict[str, set[str]] = {}
    for each in listed["components"]:
        if each["purl"].startswith(f"pkg:{kind}/"):
            found.setdefault(each["name"], set()).update(prop["value"] for prop in each.get("properties", ()))
    return found


@pytest.fixture
def vulnerable() -> Iterator[str]:
    """Yields the URL of a fake osv.dev that reports a vulnerability in one package."""

    class OsvHandler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["queries"]
            known = [{"id": "TEST-1", "modified": "2026-01-01T00:00:00Z"}]
            self._respond({"results": [{"vulns": known} if number == 0 else {} for number in range(len(asked))]})

        def do_GET(self) -> None:
            self._respond({"id": "TEST-1", "modified": "2026-01-01T00:00:00Z", "summary": "a test", "affected": []})

        def log_message(self, *_: object) -> None:
            pass

        def _respond(self, payload: object) -> None:
            body = json.dumps(payload).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), OsvHandler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()
        thread.join()


def test_a_known_vulnerability_is_an_error(vulnerable: str) -> None:
    audit = make("audit", f"OSV_URL={vulnerable}")
    assert audit.returncode != 0
    assert "TEST-1" in audit.stdout


def test_the_audit_reports_an_unreachable_vulnerability_database() -> None:
    # No server listens on port 9.
    audit = make("audit", "OSV_URL=http://127.0.0.1:9/")
    assert audit.returncode == 0
    assert "Vulnerabilities were not checked" in audit.stdout
