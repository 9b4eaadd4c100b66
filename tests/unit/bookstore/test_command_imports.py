"""The command line imports only the chosen command, and only what that command uses."""

import subprocess
import sys

import pytest

from bookstore.cli import main
from bookstore.launcher import environment

HEAVY = "chardet flask ftfy httpx2 jinja2 numpy openpyxl psycopg structlog utils.rpc.server"
NOT_FOR_BOOKS = "PIL phonenumbers pycountry rich.progress tomlkit"


@pytest.mark.parametrize("name", main.COMMANDS)
def test_each_listed_command_has_its_own_help(name, monkeypatch, capsys):
    monkeypatch.setattr(environment, "prepare", lambda: None)
    monkeypatch.setattr(sys, "argv", ["bookstore", name, "--help"])
    with pytest.raises(SystemExit) as stopped:
        main.main()
    assert stopped.value.code == 0
    assert f" {name} [-h]" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("command", "needed", "unneeded"),
    [
        ("--help", "argparse", "asyncio grpc rich bookstore.shop.commands bookstore.shop.rules"),
        (
            "orders list",
            "grpc",
            f"{HEAVY} PIL rich tomlkit utils.pb.raft_pb2 bookstore.shop.book_lists bookstore.backup",
        ),
        ("books show Emma", "bookstore.shop.books.catalogue", f"{HEAVY} {NOT_FOR_BOOKS} bookstore.shop.books.imports"),
        ("books import a.csv", "bookstore.shop.book_lists.encodings", HEAVY),
        ("down", "psutil", f"{HEAVY} {NOT_FOR_BOOKS} rich bookstore.shop.connection"),
        ("reset", "order_queue.machine", "psycopg bookstore.shop.connection"),
        ("status", "rich", "db_node.database_machine order_queue.queue_core httpx2 psycopg"),
        ("db list", "grpc", f"{HEAVY} {NOT_FOR_BOOKS} bookstore.shop.book_lists"),
    ],
)
def test_a_command_loads_no_library_that_only_others_need(command, needed, unneeded, tmp_path):
    arguments = [sys.executable, "-X", "importtime", "-m", "bookstore", "--data-dir", str(tmp_path), *command.split()]
    lines = subprocess.run(arguments, capture_output=True, text=True, check=False).stderr.splitlines()
    imported = {line.rpartition("|")[2].strip() for line in lines}
    assert needed in imported
    assert imported & set(unneeded.split()) == set()
