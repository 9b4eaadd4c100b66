"""Keeps the user's environment variables out of tests, benchmarks and fault runs.

A shop would otherwise use the user's Google key, Stripe account, mail server or database. This module is a pytest
plugin, and every other program that starts services calls `isolate` first.

PYTEST_DONT_REWRITE: the mutation runners import this module before they start pytest, which would otherwise fail.
"""

import atexit
import functools
import os
import re
import shutil
import tempfile
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

_MACHINE: Final = (
    "PATH", "HOME", "USER", "LOGNAME", "TMPDIR", "XDG_*", "TERM", "LANG", "LC_ALL", "LC_CTYPE",
    "LD_LIBRARY_PATH", "DYLD_*", "NIX_*", "PYENV_*", "NVPL_*", "DOCKER_*", "BUILDX_*", "BUILDKIT_*",
    "PYTHONHOME", "PYTHONPATH", "PYTHONHASHSEED", "PYTHONDONTWRITEBYTECODE", "PYTHONUNBUFFERED",
)  # fmt: skip
_DOWNLOADS: Final = (
    "SSL_CERT_*", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "NETRC", "PIP_*", "UV_*", "HF_*", "RATTLER_*",
    "CONDA_OVERRIDE_*",
)  # fmt: skip
_SWITCHES: Final = (
    "MUST_RUN", "SCREENSHOTS", "WORKER_SESSIONS", "POSTGRES_BIN", "LAST_COPY_ROUNDS", "HOSTILE_EXAMPLES", "BACKUPS",
    "OLD_COMPOSE", "CI", "PYTEST_*",
)  # fmt: skip
# IDEs, debuggers and coverage tools configure their pytest plugins, and the processes that a test starts, with these.
_TOOLS: Final = (
    "TEAMCITY_*", "PYCHARM_*", "JB_*", "_JB_*",  # PyCharm
    "TEST_RUN_PIPE", "PROJECT_ROOT_PATH",  # VS Code
    "PYDEV_*",  # Eclipse
    "PYDEVD_*", "DEBUGPY_*", "IDE_PROJECT_ROOTS", "LIBRARY_ROOTS",  # the debuggers of all three
    "COVERAGE_*", "COV_CORE_*",  # coverage.py, and pytest-cov before version 7
)  # fmt: skip
# A user may tune the shop of a benchmark or fault run. None of these settings names a server, a file or a secret.
_TUNING: Final = (
    "PAYMENT_*_SUCCESS_RATE", "PAYMENT_SEED", "CLUSTER_NODES", "EXECUTOR_*", "LEADERSHIP_ROTATION", "MUTUAL_TLS",
    "QUEUE_*", "DB_MEMORY_MIB", "SNAPSHOT_*", "HTTP_THREADS*", "HTTP_CONNECTIONS", "EMBEDDER", "EMBEDDER_MODEL",
    "FRAUD_*_SCORE", "FRAUD_*_MAX", "LOG_LEVEL", "CHECKOUT_WAIT_S", "IN_DOUBT_S",
    "*_TIMEOUT_S", "*_TIMEOUT_MS", "*_INTERVAL_S", "*_INTERVAL_MS", "*_WINDOW_S",
)  # fmt: skip
# Our packages set these when they are imported, which may be before `isolate` runs.
_SET_ON_IMPORT: Final = ("GRPC_ENABLE_FORK_SUPPORT", "GRPC_VERBOSITY", "OPENBLAS_NUM_THREADS")
_PROXIES: Final = ("http_proxy", "https_proxy", "all_proxy")
# Python's clients do not accept a network in `no_proxy`.
_LOOPBACK: Final = ("localhost", "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4", "::1")


def isolate(also_allowed: tuple[str, ...] = _TUNING) -> None:
    """Removes all but the allowed variables from this process's environment. A name may contain `*`."""
    proxies = _proxies()
    for name in list(os.environ):
        if not _is_allowed(name, *also_allowed):
            del os.environ[name]
    os.environ.update(proxies)
    # A live shop writes its default backups into the user's data folder.
    os.environ["XDG_DATA_HOME"] = _temporary_data_home()


def overrides_for(dotenv: Path) -> dict[str, str]:
    """Returns empty variables that hide the user's settings in Compose's `.env`, because the environment beats it."""
    text = dotenv.read_text(encoding="utf-8-sig") if dotenv.is_file() else ""
    names = re.findall(r"^\s*(?:export\s+)?(\w+)\s*[=:]", text, re.MULTILINE)
    return {name: "" for name in names if not _is_allowed(name)}


def pytest_load_initial_conftests() -> None:
    """Runs before pytest imports any of the product's modules. Tests expect the default settings."""
    isolate(also_allowed=())


@functools.cache
def _temporary_data_home() -> str:
    folder = tempfile.mkdtemp(prefix="bookstore-data-home-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


def _is_allowed(name: str, *also_allowed: str) -> bool:
    patterns = (*_MACHINE, *_DOWNLOADS, *_SWITCHES, *_TOOLS, *_SET_ON_IMPORT, *also_allowed)
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _proxies() -> dict[str, str]:
    """Returns the user's proxies, with an exception for loopback. Only lower case stays, so a test can override it."""
    proxies = {name: url for name in _PROXIES if (url := _in_either_case(name))}
    exceptions = _in_either_case("no_proxy").replace(",", " ").split()
    if "*" in exceptions:
        return {"no_proxy": "*"}
    if not proxies:
        # With `no_proxy` alone, Python would ignore the proxy in macOS's system settings.
        return {}
    return proxies | {"no_proxy": ",".join(dict.fromkeys([*exceptions, *_LOOPBACK]))}


def _in_either_case(name: str) -> str:
    return os.environ.get(name, os.environ.get(name.upper(), ""))
