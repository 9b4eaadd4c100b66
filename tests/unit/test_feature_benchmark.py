"""The benchmark of all features has a row for every command and route, and judges its rows by the right goals."""

import argparse
import contextlib
import importlib
import re
import shlex
from unittest import mock

import httpx2
import pytest

from benchmarks.features import calls
from benchmarks.features.meter import Cost
from benchmarks.features.report import Costs, Yardsticks, widest_gap
from benchmarks.features.rows import Command, Form, Job, Request, Rest
from benchmarks.features.table import ROWS
from bookstore.back_office.app import create_app
from bookstore.back_office.config import BackOfficeConfig
from bookstore.cli.main import COMMANDS
from orchestrator import composition
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline

KEY = "a secret of some length"
# Nothing connects to this placeholder.
ADDRESS = "127.0.0.1:1"
NODES = (ADDRESS,)


def commands_below(parser, words=()):
    groups = [action for action in parser._actions if isinstance(action, argparse._SubParsersAction)]
    if not groups:
        yield words
    for group in groups:
        for word, child in group.choices.items():
            yield from commands_below(child, (*words, word))


def routes_without_row(app, requests):
    """`requests` has a method and a target for each row."""
    routes = {(method, rule.rule) for rule in app.url_map.iter_rules() for method in rule.methods - {"HEAD", "OPTIONS"}}
    for method, target in requests:
        path = re.sub(r"\{.*?\}", "1", target).partition("?")[0]
        rule, _ = app.url_map.bind("").match(path, method, return_rule=True)
        routes.discard((method, rule.rule))
    return routes


def test_every_command_has_a_row():
    parser = argparse.ArgumentParser()
    group = parser.add_subparsers()
    for module in {module for module, _ in COMMANDS.values()}:
        importlib.import_module(module).add_parser(group)
    rows = [tuple(shlex.split(row.target)) for row in ROWS if isinstance(row, Command)]
    assert [words for words in commands_below(parser) if not any(row[: len(words)] == words for row in rows)] == []


def test_every_route_of_the_api_and_the_storefront_has_a_row():
    services = ("transaction_verification", "fraud_detection", "suggestions", "payment_service")
    config = OrchestratorConfig(
        **dict.fromkeys(services, ADDRESS), order_queue=NODES, order_executor=NODES, db_nodes=NODES, order_id_key=KEY
    )
    with contextlib.ExitStack() as stack:
        # These are the parts that would call other services as soon as they are made.
        for name in ("CatalogueFollower", "start_mailer"):
            stack.enter_context(mock.patch.object(composition, name))
        app, parts, _ = composition.compose(config, ShutdownDeadline())
        parts.close()
    rows = [row for row in ROWS if isinstance(row, Request) and not row.target.startswith("/office")]
    # The web server forwards the home page to /home.
    requests = [
        (row.method, row.target if isinstance(row, Rest) else re.sub(r"^/(\?|$)", "/home?", row.target)) for row in rows
    ]
    assert routes_without_row(app, requests) == set()


def test_every_route_of_the_back_office_has_a_row(tmp_path):
    config = BackOfficeConfig(data_dir=str(tmp_path), order_id_key=KEY, db_nodes=NODES, order_queue=NODES)
    app = create_app(config, mock.Mock(), mock.Mock())
    requests = [(row.method, row.target) for row in ROWS if row.target.startswith("/office")]
    # The root only redirects to /office/.
    assert routes_without_row(app, requests) == {("GET", "/")}


@pytest.mark.parametrize(
    ("row", "small_ms", "large_ms", "factor", "goal"),
    [
        (Request("/"), 40, 104, 2, "growth"),
        (Request("/"), 1, 5.5, 0.5, "growth"),
        (Request("/"), 300, 300, 2, "page"),
        (Command("status"), 500, 500, 2, "command"),
        (Command("audit", Job.ALL), 100, 2_620, 2, "linear"),
        (Command("books list", Job.BOOKS_CSV), 1_000, 4_400, 2, "library"),
        (Request("/books", Job.BOOKS_CSV), 1_000, 4_000, 2, "library"),
    ],
)
def test_a_row_is_judged_by_the_goal_that_it_meets_least_well(row, small_ms, large_ms, factor, goal):
    yardsticks = Yardsticks(import_grpc_ms=100, order_page_ms=50, exports_ms={Job.BOOKS_CSV: 1_000})
    costs = Costs(Cost(small_ms / 2, small_ms / 2), Cost(large_ms / 2, large_ms / 2))
    assert widest_gap(row, costs, yardsticks) == (pytest.approx(factor), goal)


@pytest.mark.parametrize(
    ("row", "response", "cause"),
    [
        (Request("/basket"), httpx2.Response(503), "503"),
        (Request("/basket"), httpx2.Response(200, html="<main>A part of the shop is not responding."), "responding"),
        (Request("/basket", shows="Kelp"), httpx2.Response(200, html="<main>Dulse"), "Kelp"),
        (Form("/order"), httpx2.Response(200, html="<main>Closed"), "no form"),
        (Command("status"), None, "No bookstore runs"),
    ],
)
def test_a_row_that_does_not_do_its_job_fails(tmp_path, row, response, cause):
    with httpx2.Client(transport=httpx2.MockTransport(lambda _: response)) as http:
        shop = mock.MagicMock(http=http, page_url="http://shop.example", data_directory=tmp_path)
        with pytest.raises(calls.FailedError, match=cause):
            calls.run(shop, row)
