"""`bookstore secrets` stores the owner's secrets, and the launcher gives each to the processes that use it."""

import asyncio
import io
import os
import pty
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path
from unittest import mock

import msgspec
import pytest

from bookstore.cli import main, secrets, up as up_command
from bookstore.launcher import environment, state
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.supervisor import Supervisor
from bookstore.launcher.system import PORTS, ProcessSpec, environment_now, processes
from bookstore.shop.extensions.payment.config import StripeConfig
from utils.cluster.topology import ORCHESTRATOR, PAYMENT, ProcessState
from utils.config import from_environment

KEY, OTHER_KEY, URL = "sk_test_hunter2", "sk_live_hunter2", "smtp://shop:hunter2@mail.example.org"
# Takes the command's arguments and its standard input, and returns all that it prints.
Command = Callable[..., str]


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    return tmp_path.resolve() / "shop"


@pytest.fixture
def bookstore(shop: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Command:
    monkeypatch.setattr(environment, "prepare", lambda: None)
    for name in OWNER_SECRETS:
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(f"{name}_FILE", raising=False)

    def run(line: str, given: str | bytes = b"") -> str:
        monkeypatch.setattr(sys, "argv", ["bookstore", "--data-dir", str(shop), *line.split()])
        stdin = io.BytesIO(given.encode() if isinstance(given, str) else given)
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(stdin))
        try:
            main.main()
        except SystemExit as error:
            print(f"FAILED: {error}")
        output = "".join(capsys.readouterr())
        assert "hunter2" not in output
        return output

    return run


def spec_of(name: str, shop: Path) -> ProcessSpec:
    return next(spec for spec in processes(shop, PORTS, "", {}) if spec.name == name)


def key_at_start(shop: Path) -> str:
    return from_environment(StripeConfig, environment_now(spec_of(PAYMENT, shop))).secret_key


@pytest.mark.parametrize(
    "pasted",
    [
        f"{KEY}\n",
        f"\ufeff{KEY}\r\n",
        f"{KEY}\r\n".encode("utf-16"),
        f" '{KEY}' ",
        f"“{KEY}”",
        f"STRIPE_SECRET_KEY={KEY}",
        f'export STRIPE_SECRET_KEY="{KEY}"\n',
    ],
)
def test_a_key_that_was_stored_before_the_first_start_reaches_payment(
    bookstore: Command, shop: Path, pasted: str | bytes
) -> None:
    output = bookstore("secrets set STRIPE_SECRET_KEY", pasted)
    assert all(fact in output for fact in ("Stored STRIPE_SECRET_KEY", "sandbox", "when the shop starts")), output
    assert KEY not in output
    paths = [path for path in (shop, *sorted(shop.rglob("*"))) if path.name != ".gitignore"]
    assert [path.stat().st_mode & 0o777 for path in paths] == [0o700, 0o700, 0o600]
    assert key_at_start(shop) == KEY


@pytest.mark.parametrize(
    ("name", "bad", "why"),
    [
        ("STRIPE_SECRET_KEY", "\n", "is empty"),
        ("STRIPE_SECRET_KEY", "pk_test_hunter2", "is a publishable key"),
        ("STRIPE_SECRET_KEY", b"sk_test_hunter2\xff", "not UTF-8"),
        ("STRIPE_SECRET_KEY", KEY * 1000, "longer than"),
        ("SMTP_URL", "smtp://shop:hunter2/@mail.example.org", "write / as %2F"),
        ("SMTP_URL", "smtp://shop:hunter2\n@mail.example.org", "one line"),
        ("GOOGLE_API_KEY", KEY, "not a Google API key"),
    ],
    ids=lambda value: ascii(value)[:30],
)
def test_a_bad_value_never_replaces_a_good_one(
    bookstore: Command, shop: Path, name: str, bad: str | bytes, why: str
) -> None:
    good = {"STRIPE_SECRET_KEY": KEY, "SMTP_URL": URL, "GOOGLE_API_KEY": "AIza-hunter2"}[name]
    bookstore(f"secrets set {name}", good)
    output = bookstore(f"secrets set {name}", bad)
    assert output.startswith("FAILED: Nothing was changed")
    assert why in output
    assert OWNER_SECRETS[name].path(shop).read_text() == good


@pytest.mark.parametrize(
    "words",
    [f"set SMTP_URL {URL}", f"set SMTP_URL={URL}", f"set SMTP_URL --value={URL}", f"set {KEY}", KEY, f"list {KEY}"],
)
def test_a_value_in_an_argument_is_refused_and_not_repeated(bookstore: Command, shop: Path, words: str) -> None:
    output = bookstore(f"secrets {words}", URL)
    assert "FAILED" in output
    assert "`set` prompts for the value" in output
    assert not shop.exists()


def test_a_terminal_does_not_show_the_value(shop: Path) -> None:
    terminal, device = pty.openpty()
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(shop), "secrets", "set", "SMTP_URL"]
    with subprocess.Popen(command, stdin=device, stdout=device, stderr=device, start_new_session=True):
        shown = b""
        while b"hidden" not in shown:
            shown += os.read(terminal, 1024)
        os.write(terminal, f"{URL}\n".encode())
        while b"SMTP_URL: " not in shown:
            shown += os.read(terminal, 1024)
    os.close(terminal)
    os.close(device)
    assert b"hunter2" not in shown
    assert OWNER_SECRETS["SMTP_URL"].path(shop).read_text() == URL


def test_each_stored_secret_reaches_only_the_processes_that_use_it(bookstore: Command, shop: Path) -> None:
    for name, value in {"STRIPE_SECRET_KEY": KEY, "SMTP_URL": URL, "GOOGLE_API_KEY": "AIza-hunter2"}.items():
        bookstore(f"secrets set {name}", value)
    given = {(spec.name, name) for spec in processes(shop, PORTS, "", {}) for name in environment_now(spec)}
    assert {(process, name) for process, name in given if name.startswith(tuple(OWNER_SECRETS))} == {
        (PAYMENT, "STRIPE_SECRET_KEY_FILE"),
        (ORCHESTRATOR, "SMTP_URL_FILE"),
        ("back_office", "SMTP_URL_FILE"),
        ("fraud_detection", "GOOGLE_API_KEY_FILE"),
        ("suggestions", "GOOGLE_API_KEY_FILE"),
    }
    assert key_at_start(shop.with_name("another shop")) == ""


def export(monkeypatch: pytest.MonkeyPatch, variable: str, value: str, file: Path) -> None:
    file.write_text(value)
    monkeypatch.setenv(variable, str(file) if variable.endswith("_FILE") else value)


@pytest.fixture
def up(bookstore: Command, monkeypatch: pytest.MonkeyPatch) -> Command:
    """Runs `up` with these options. It prints STARTED in place of starting the first process."""
    monkeypatch.setattr(up_command, "prepare_or_postpone", lambda *_: sys.exit("STARTED"))
    # The command changes these for its whole process.
    monkeypatch.setattr(os, "umask", mock.Mock())
    monkeypatch.setattr(signal, "signal", mock.Mock())
    monkeypatch.setenv("SAMPLE_BOOKS", "on")
    return lambda options="": bookstore(f"up --free-ports {options}")


@pytest.mark.parametrize("suffix", ["", "_FILE"])
@pytest.mark.parametrize(
    ("name", "stored", "other"),
    [("STRIPE_SECRET_KEY", OTHER_KEY, KEY), ("SMTP_URL", URL, "off"), ("GOOGLE_API_KEY", "AIza-hunter2", "AIza-2")],
    ids=OWNER_SECRETS,
)
def test_a_variable_that_differs_from_a_stored_secret_stops_the_start_until_either_is_changed(
    bookstore: Command,
    up: Command,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    name: str,
    stored: str,
    other: str,
    suffix: str,
) -> None:
    variable = name + suffix
    bookstore(f"secrets set {name}", stored)
    export(monkeypatch, variable, f"{other}\n", tmp_path / "value")
    output = up()
    assert all(way_out in output for way_out in (f"`unset {variable}`", f"secrets set {name}`")), output
    assert "STARTED" not in output
    assert f"the variable {variable} of this terminal; it differs" in bookstore("secrets list")
    with monkeypatch.context() as patch:
        patch.setenv(variable, "")
        assert "STARTED" in up()
    bookstore(f"secrets set {name}", other)
    assert "STARTED" in up()


def test_process_settings_and_an_unreadable_file_cannot_override_a_stored_secret_either(
    bookstore: Command, up: Command, tmp_path: Path
) -> None:
    bookstore("secrets set STRIPE_SECRET_KEY", OTHER_KEY)
    settings = tmp_path / "settings.json"
    settings.write_bytes(msgspec.json.encode({PAYMENT: {"STRIPE_SECRET_KEY_FILE": str(tmp_path / "missing")}}))
    assert "STRIPE_SECRET_KEY_FILE (its file cannot be read" in up(f"--process-settings {settings}")


@pytest.mark.parametrize("variable", ["STRIPE_SECRET_KEY", "STRIPE_SECRET_KEY_FILE"])
def test_a_variable_supplies_a_secret_that_is_not_stored_and_no_other_value_can_be_stored_beside_it(
    bookstore: Command, up: Command, shop: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, variable: str
) -> None:
    export(monkeypatch, variable, KEY, tmp_path / "value")
    output = bookstore("secrets set STRIPE_SECRET_KEY", OTHER_KEY)
    assert all(fact in output for fact in ("Nothing was changed", f"{variable} of this terminal")), output
    assert "STARTED" in up()
    assert key_at_start(shop) == KEY


def test_the_list_follows_set_remove_and_reset(bookstore: Command, shop: Path) -> None:
    bookstore("secrets set STRIPE_SECRET_KEY", OTHER_KEY)
    bookstore("secrets set SMTP_URL", "off\n")
    assert bookstore("secrets list").splitlines() == [
        "STRIPE_SECRET_KEY  a live key (stored)",
        "SMTP_URL           email is turned off (stored)",
        "GOOGLE_API_KEY     not set",
    ]
    assert bookstore("secrets remove STRIPE_SECRET_KEY").startswith("Removed STRIPE_SECRET_KEY.")
    assert "not stored" in bookstore("secrets remove STRIPE_SECRET_KEY")
    assert key_at_start(shop) == ""
    (shop / state.LOCK_FILE).touch()
    assert f"Deleted {shop}, including the stored SMTP_URL." in bookstore("reset")
    assert bookstore("secrets list").count("not set") == 3


def test_another_account_cannot_store_a_file_that_the_shop_could_not_read(
    bookstore: Command, shop: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.mkdir()
    monkeypatch.setattr(os, "geteuid", lambda: shop.stat().st_uid + 1)
    assert "belongs to another user" in bookstore("secrets set SMTP_URL", URL)
    assert list(shop.iterdir()) == []


@pytest.mark.parametrize("variable", ["BOOKSTORE_IMAGE", "REMOTE_SHOP"])
def test_in_a_container_the_command_says_what_to_run(
    bookstore: Command, shop: Path, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    monkeypatch.setenv(variable, "on")
    assert "on the host: docker compose run --rm secrets set SMTP_URL\n" in bookstore("secrets set SMTP_URL", URL)
    assert not shop.exists()


@pytest.fixture
async def payment_log(shop: Path, bookstore: Command, request: pytest.FixtureRequest) -> AsyncIterator[Path]:
    """Supervises a stand-in for payment, which logs its key at each start. The parameter holds its own variables."""
    script = 'echo "$$ ${STRIPE_SECRET_KEY:-$(cat "${STRIPE_SECRET_KEY_FILE:-/dev/null}")}"; exec sleep 600'
    real = spec_of(PAYMENT, shop)
    spec = replace(real, command=("sh", "-c", script), environment={**real.environment, **request.param})
    log, is_up = shop / "logs" / f"{PAYMENT}.log", asyncio.Event()

    async def has_logged(_: ProcessSpec) -> bool:
        return f"{supervisor.processes[PAYMENT].pid} " in log.read_text()

    def write_state() -> None:
        rows = msgspec.convert([*supervisor.processes.values()], tuple[ProcessState, ...], from_attributes=True)
        state.write_state(shop, state.SystemState(os.getpid(), ready=True, page="", processes=rows))
        if supervisor.all_healthy:
            is_up.set()

    supervisor = Supervisor([spec], log.parent, mock.Mock(healthy=has_logged), write_state)
    with state.lock(shop):
        supervisor.start()
        await is_up.wait()
        yield log
        await supervisor.stop()


def keys_in(log: Path) -> list[str]:
    return [line.partition(" ")[2] for line in log.read_text().splitlines()]


@pytest.mark.parametrize("payment_log", [{}], indirect=True)
async def test_a_running_shop_restarts_the_process_with_each_change(bookstore: Command, payment_log: Path) -> None:
    for line in ("secrets set STRIPE_SECRET_KEY", "secrets remove STRIPE_SECRET_KEY"):
        assert "Restarted payment-service" in await asyncio.to_thread(bookstore, line, KEY)
    assert keys_in(payment_log) == ["", KEY, ""]


@pytest.mark.parametrize("payment_log", [{"STRIPE_SECRET_KEY": OTHER_KEY}], indirect=True)
async def test_a_value_that_differs_from_a_variable_of_the_running_shop_is_not_stored(
    bookstore: Command, shop: Path, payment_log: Path
) -> None:
    output = await asyncio.to_thread(bookstore, "secrets set STRIPE_SECRET_KEY", KEY)
    assert all(fact in output for fact in ("FAILED", "STRIPE_SECRET_KEY of the running shop")), output
    assert not OWNER_SECRETS["STRIPE_SECRET_KEY"].is_stored(shop)
    assert keys_in(payment_log) == [OTHER_KEY]
    await asyncio.to_thread(bookstore, "secrets set STRIPE_SECRET_KEY", OTHER_KEY)
    output = await asyncio.to_thread(bookstore, "secrets remove STRIPE_SECRET_KEY")
    assert "STRIPE_SECRET_KEY of the running shop still supplies" in output


@pytest.mark.parametrize("payment_log", [{}], indirect=True)
@pytest.mark.usefixtures("payment_log")
async def test_a_restart_that_does_not_complete_is_reported(
    bookstore: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secrets, "RESTART_TIMEOUT_S", 0)
    output = await asyncio.to_thread(bookstore, "secrets set STRIPE_SECRET_KEY", KEY)
    assert all(fact in output for fact in ("FAILED", "payment-service", "not healthy")), output
