"""Generates the reference of the REST API from its OpenAPI description."""

import json
from collections.abc import Iterator
from functools import cache
from textwrap import indent
from typing import Any, Final

import yaml

from docs.builder.pages import read

_FILE: Final = "utils/api/bookstore.yaml"
# Every other keyword of a schema is a constraint, which is shown as it is written.
_STRUCTURE: Final = {"$ref", "type", "description", "properties", "required", "items", "allOf", "additionalProperties"}
_Node = dict[str, Any]


@cache
def _api() -> Any:
    return yaml.safe_load(read(_FILE))


def page() -> str:
    parts = [
        "# REST API",
        f"This page is generated from the [OpenAPI description](../../{_FILE}). See also [the guide](api.md).",
        _api()["info"]["description"],
        "## Operations",
    ]
    for path, item in _api()["paths"].items():
        for method, operation in _resolved(item).items():
            parts += [f"### {method.upper()} {path}", *_operation(operation)]
    parts.append("## Common responses")
    for name, response in _api()["components"]["responses"].items():
        parts += [f"### {name} response", _message(response)]
    parts.append("## Schemas")
    for name, schema in _api()["components"]["schemas"].items():
        parts += [f"### {name}", _schema(schema)]
    return "\n\n".join(parts)


def _resolved(node: _Node) -> _Node:
    if "$ref" not in node:
        return node
    target = _api()
    for key in node["$ref"].split("/")[1:]:
        target = target[key.replace("~1", "/")]
    return {**target, **{key: value for key, value in node.items() if key != "$ref"}}


def _item(label: str, text: str) -> str:
    return f"\n- {label}: {indent(text, '  ').strip()}"


def _operation(operation: _Node) -> Iterator[str]:
    yield f"{operation['summary']}. {operation.get('description', '')}"
    if "parameters" in operation:
        yield "**Parameters**" + "".join(_parameter(_resolved(one)) for one in operation["parameters"])
    if "requestBody" in operation:
        yield f"**Request body**\n\n{_message(_resolved(operation['requestBody']))}"
    yield "**Responses**" + "".join(_item(status, _message(one)) for status, one in operation["responses"].items())


def _parameter(parameter: _Node) -> str:
    label = f"`{parameter['name']}` ({parameter['in']}{', required' if parameter.get('required') else ''})"
    return _item(label, _schema({"description": parameter.get("description", ""), **parameter["schema"]}))


def _message(message: _Node) -> str:
    text: str = message.get("description", "").strip()
    if "$ref" in message:
        name = message["$ref"].split("/")[-1]
        return f"[{name}](#{name.lower()}-response) {text}"
    for name, header in message.get("headers", {}).items():
        text += _parameter({"name": name, "in": "header", **_resolved(header)})
    for media_type, content in message.get("content", {}).items():
        text += _item(f"`{media_type}`", _schema(content["schema"])) if "schema" in content else f"\n- `{media_type}`"
    return text


def _schema(schema: _Node) -> str:
    facts = []
    if "$ref" in schema:
        name = schema["$ref"].split("/")[-1]
        facts.append(f"[{name}](#{name.lower()})")
    if kind := schema.get("type"):
        facts.append(f"*{kind if isinstance(kind, str) else ' or '.join(kind)}*")
    for key, value in schema.items():
        if key not in _STRUCTURE or isinstance(value, bool):
            facts.append(f"{key} `{json.dumps(value, ensure_ascii=False, default=str)}`")
    text = f"{', '.join(facts) or '*object*'}. {schema.get('description', '').strip()}"
    for part in schema.get("allOf", ()):
        text += _item("includes", _schema(part))
    required: _Node = {name: {} for name in schema.get("required", ())}
    for name, field in (required | schema.get("properties", {})).items():
        text += _item(f"`{name}`{' (required)' if name in required else ''}", _schema(field) if field else "as above")
    for key, label in (("items", "each item"), ("additionalProperties", "each value")):
        if isinstance(schema.get(key), dict):
            text += _item(label, _schema(schema[key]))
    return text
