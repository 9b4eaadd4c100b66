"""Makes Flask apps and HTTP clients cheap to create. The product creates each once, but every test creates its own."""

import functools
import ssl
from collections.abc import Callable
from types import CodeType, ModuleType
from typing import Any

import httpx
import httpx2
import jinja2
import pytest
from jinja2.bccache import Bucket
from werkzeug.routing import Rule


class _CompiledTemplates(jinja2.BytecodeCache):
    """Compiles each template once in this process, because compiling takes longer than most tests."""

    def __init__(self) -> None:
        self._code: dict[tuple[object, ...], CodeType] = {}

    def load_bytecode(self, bucket: Bucket) -> None:
        bucket.code = self._code.get(_key(bucket))

    def dump_bytecode(self, bucket: Bucket) -> None:
        self._code[_key(bucket)] = bucket.code


def _key(bucket: Bucket) -> tuple[object, ...]:
    """Emails compile one template both with and without escaping. Flask decides by the name, which is in the key."""
    return bucket.key, bucket.checksum, bool(bucket.environment.autoescape)


def install(patch: pytest.MonkeyPatch) -> None:
    create = functools.partialmethod(jinja2.Environment.__init__, bytecode_cache=_CompiledTemplates())
    patch.setattr(jinja2.Environment, "__init__", create)

    # A client loads all public certificate authorities, although nearly all tests use clear text.
    public_authorities = httpx.create_ssl_context(trust_env=False)

    def ssl_context(library: ModuleType, **options: Any) -> ssl.SSLContext:
        is_default = options == {"verify": True, "cert": None, "trust_env": False}
        return public_authorities if is_default else library.create_ssl_context(**options)

    for library in (httpx, httpx2):
        patch.setattr(library._transports.default, "create_ssl_context", functools.partial(ssl_context, library))

    compile_builder = Rule._compile_builder

    def compile_on_first_use(rule: Rule, append_unknown: bool) -> Callable[..., Any]:
        """Werkzeug compiles two URL builders for every route, and a test needs few of them."""
        builder = functools.cache(lambda: compile_builder(rule, append_unknown))

        def build(*arguments: object, **values: object) -> object:
            return builder()(*arguments, **values)

        return build

    patch.setattr(Rule, "_compile_builder", compile_on_first_use)
