"""Validates responses against the OpenAPI description, utils/api/bookstore.yaml."""

from pathlib import Path
from typing import Any, cast

import yaml
from flask import Response
from jsonschema import Draft202012Validator
from referencing import Registry
from referencing.jsonschema import DRAFT202012

FILE = Path(__file__).parents[3] / "utils/api/bookstore.yaml"
API: dict[str, Any] = yaml.safe_load(FILE.read_text())
METHODS = ("get", "post", "put", "patch", "delete")
_URI = "urn:bookstore"
_REGISTRY: Registry[Any] = Registry().with_resource(_URI, DRAFT202012.create_resource(API))


def operations() -> set[tuple[str, str]]:
    """Returns (method, path) pairs, such as ("get", "/v2/orders/{orderId}")."""
    return {(method, path) for path, item in API["paths"].items() for method in resolve(item) if method in METHODS}


def resolve(value: dict[str, Any]) -> dict[str, Any]:
    """Returns the target of a $ref, or the value itself if it is not a reference."""
    while "$ref" in value:
        target: Any = API
        for part in value["$ref"].removeprefix("#/").split("/"):
            target = target[part.replace("~1", "/")]
        value = target
    return value


def schema(pointer: str) -> Draft202012Validator:
    """Returns a validator for the schema at a JSON pointer into the OpenAPI file."""
    return Draft202012Validator({"$ref": f"{_URI}#{pointer}"}, registry=_REGISTRY)


def check_response(method: str, path: str, response: Response) -> None:
    """Raises AssertionError or ValidationError if the response does not match the OpenAPI file."""
    responses = resolve(API["paths"][path])[method]["responses"]
    status = str(response.status_code)
    assert status in responses, f"{method} {path} does not describe {status}: {response.get_data(as_text=True)}"
    declared = resolve(responses[status])
    assert response.mimetype == "application/json"
    described = declared["content"]["application/json"]["schema"]
    validator = Draft202012Validator(cast("dict[str, Any]", _absolute(described)), registry=_REGISTRY)
    validator.validate(response.get_json())
    for header in ("Location", "Retry-After", "Preference-Applied"):
        assert header not in response.headers or header in declared.get("headers", {}), f"{header} is not described"


def _absolute(value: object) -> object:
    """Makes every $ref absolute, so that it can be resolved from outside the OpenAPI file."""
    if isinstance(value, dict):
        return {name: f"{_URI}{member}" if name == "$ref" else _absolute(member) for name, member in value.items()}
    return [_absolute(element) for element in value] if isinstance(value, list) else value
