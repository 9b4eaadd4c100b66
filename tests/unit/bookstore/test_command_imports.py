"""The command line imports only the chosen command, and only what that command uses."""

import subprocess
import sys

import pytest

from bookstore.cli import main
from bookstore.launcher import environment

HEAVY = "chardet flask ftfy httpx2 jinja2 numpy openpyxl opentelemetry psycopg structlog utils.rpc.server"
# A command on one order or book needs none of these, or needs them only for unusual input.
RARE = f"{HEAVY} PIL babel.messages phonenumbers platformdirs pycountry rich.console tomlkit tomllib"
LAUNCHER = "bookstore.launcher.owner_secrets bookstore.launcher.system utils.etcd utils.raft.config"
LIST_PARSER = "bookstore.shop.book_lists.layouts bookstore.shop.books.imports utils.catalogue.volumes"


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
        ("--help", "argparse", "asyncio grpc msgspec rich bookstore.shop.commands bookstore.shop.rules"),
        (
            "orders list",
            "grpc",
            f"{RARE} {LAUNCHER} http.client rich utils.pb.raft_pb2 bookstore.shop.book_lists bookstore.backup",
        ),
        ("books show Emma", "bookstore.shop.books.catalogue", f"{RARE} {LAUNCHER} {LIST_PARSER} cryptography"),
        ("books progress", "bookstore.shop.books.search_index", f"{HEAVY} {LIST_PARSER}"),
        ("books import a.csv", "bookstore.shop.book_lists.encodings", HEAVY),
        ("down", "psutil", f"{HEAVY} PIL phonenumbers pycountry rich tomlkit bookstore.shop.connection"),
        ("reset", "order_queue.machine", "psycopg bookstore.shop.connection"),
        ("status", "psutil", f"{RARE} cryptography utils.etcd.client db_node.database_machine order_queue.queue_core"),
        ("db list", "grpc", f"{RARE} {LAUNCHER} babel cryptography bookstore.shop.book_lists"),
    ],
)
def test_a_command_loads_no_library_that_only_others_need(command, needed, unneeded, tmp_path):
    arguments = [sys.executable, "-X", "importtime", "-m", "bookstore", "--data-dir", str(tmp_path), *command.split()]
    lines = subprocess.run(arguments, capture_output=True, text=True, check=False).stderr.splitlines()
    imported = {line.rpartition("|")[2].strip() for line in lines}
    assert needed in imported
    assert imported & set(unneeded.split()) == set()


@pytest.mark.parametrize("country", ["EE", "Estonia"])
def test_an_english_address_label_loads_no_names_in_other_languages(country):
    program = (
        "import sys; from utils.domain.order import Address; from utils.text.addresses import address_lines;"
        f"print(address_lines('Ada', Address('Narva mnt 18', 'Tartu', '', '51009', {country!r}))[-1]);"
        "from babel import localedata; print(*sorted(localedata._cache), 'pycountry' in sys.modules)"
    )
    output = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    assert output.splitlines() == ["Estonia", "en root False"]
