"""Reads and writes Secrets through the Kubernetes API, as a pod's service account."""

import base64
import ssl
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

import httpx2

_TIMEOUT_S: Final = 10.0


class ApiError(Exception):
    """The API server is unavailable, or refused a request. The message has no secret."""


class SecretChangedError(ApiError):
    """Someone else changed the Secret after it was read."""


@dataclass(frozen=True)
class Secret:
    name: str
    data: dict[str, bytes] = field(repr=False)
    # The object as it was read. Its resourceVersion makes a write conditional.
    stored: dict[str, Any] = field(repr=False)


class SecretStore:
    """`account` has the files `token`, `ca.crt` and `namespace`. All methods raise ApiError."""

    def __init__(self, url: str, account: Path) -> None:
        self._url = url
        self._account = account

    def read(self, name: str) -> Secret:
        """Creates an empty Secret if there is none."""
        response = self._request("GET", name)
        if response.status_code == HTTPStatus.NOT_FOUND:
            # RBAC can restrict a creation to given names only if it is a server-side apply. The request has no data,
            # so it changes nothing if another instance was faster.
            empty = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}
            response = self._request("PATCH", name, empty, "application/apply-patch+yaml")
        stored = _body(response, name)
        return Secret(name, {key: base64.b64decode(text) for key, text in stored.get("data", {}).items()}, stored)

    def replace(self, secret: Secret, data: dict[str, bytes]) -> None:
        """Replaces all keys atomically. Raises SecretChangedError if the Secret has changed since it was read."""
        encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
        _body(self._request("PUT", secret.name, secret.stored | {"data": encoded}), secret.name)

    def _request(self, method: str, name: str, body: Any = None, kind: str = "application/json") -> httpx2.Response:
        """Reads the files for each request, because kubelet rotates them. No connection is kept, so none goes stale."""
        try:
            # The default context of Python 3.13 rejects the CA certificates of some clusters, which lack an extension.
            trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            trust.load_verify_locations(self._account / "ca.crt")
            token, namespace = ((self._account / file).read_text().strip() for file in ("token", "namespace"))
            return httpx2.request(
                method,
                f"{self._url}/api/v1/namespaces/{namespace}/secrets/{name}",
                params=None if body is None else {"fieldManager": "authority"},
                headers={"Authorization": f"Bearer {token}", "Content-Type": kind},
                json=body,
                verify=trust,
                timeout=_TIMEOUT_S,
                trust_env=False,
            )
        except (httpx2.HTTPError, OSError) as error:
            raise ApiError(f"the API server at {self._url} cannot be reached: {error!r}") from error


def _body(response: httpx2.Response, name: str) -> dict[str, Any]:
    if not response.is_success:
        # The response's message is left out, because it may quote the request.
        error = SecretChangedError if response.status_code == HTTPStatus.CONFLICT else ApiError
        raise error(f"{response.request.method} of the Secret {name}: {response.status_code} {response.reason_phrase}")
    stored: dict[str, Any] = response.json()
    return stored
