"""Tests CoverService and the commands for cover images against real gRPC, PostgreSQL and database nodes."""

import argparse
import contextlib
import functools
import io
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
from PIL import Image

from bookstore.cli import terminal
from bookstore.shop.books import catalogue, covers
from bookstore.shop.books.cover_images import encode_cover
from bookstore.shop.commands import books
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, UnavailableError
from orchestrator.clients.suggestions import SuggestionsClient
from suggestions.cover_servicer import CoverServicer
from suggestions.cover_store import CoverStore
from tests.integration.db_node.database_cluster import database_cluster
from tests.support.postgres import PostgresServer, running_postgres
from tests.support.waiting import eventually
from tests.support.wording import Containing
from utils.catalogue.covers import COVER_BYTES_MAX, digest_of
from utils.pb import covers_pb2, covers_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import NotFound, Unavailable
from utils.rpc.server import RpcServer

RED, GREEN, BLUE = (255, 0, 0), (0, 255, 0), (0, 0, 255)
WEBP_HEADER = b"RIFF\0\0\0\0WEBP"


@dataclass
class Services:
    postgres: PostgresServer
    database_nodes: list[str]
    suggestions_node: str
    reader: SuggestionsClient
    shop: Shop

    def command(self, *arguments: object) -> None:
        parser = argparse.ArgumentParser()
        books.add_parser(parser.add_subparsers())
        books.run(Path(), parser.parse_args(["books", "--nodes", ",".join(self.database_nodes), *map(str, arguments)]))

    def digest(self, name: str) -> str:
        return catalogue.get_book(self.shop, name).details.cover

    def colour(self, name: str) -> object:
        """Returns the colour of the image that the orchestrator gets for the book, or None if the book has no image."""
        if not (digest := self.digest(name)):
            return None
        return pytest.approx(Image.open(io.BytesIO(self.reader.image(digest))).getpixel((0, 0)), abs=4)


@pytest.fixture(scope="module")
def services(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Services]:
    running = contextlib.AsyncExitStack()

    async def start(dsn: str) -> tuple[list[str], str]:
        cluster = await running.enter_async_context(database_cluster(tmp_path_factory.mktemp("database")))
        store, server = CoverStore(dsn), RpcServer("127.0.0.1:0", node_id="suggestions")
        covers_pb2_grpc.add_CoverServiceServicer_to_server(CoverServicer(store), server)
        await store.open()
        running.push_async_callback(store.close)
        await server.start()
        running.push_async_callback(server.stop, 0)
        return list(cluster.addresses), f"127.0.0.1:{server.port}"

    with contextlib.ExitStack() as stack:
        postgres = stack.enter_context(running_postgres())
        runtime = stack.enter_context(contextlib.closing(BlockingRuntime()))
        stack.callback(lambda: runtime.run(running.aclose()))
        nodes, address = runtime.run(start(postgres.dsn))
        reader = SuggestionsClient(runtime, address)
        shop = stack.enter_context(Shop(database_nodes=nodes, suggestions_node=address))
        yield Services(postgres, nodes, address, reader, shop)


@contextlib.contextmanager
def printed() -> Iterator[io.StringIO]:
    """Collects the commands' output, without the log lines that the services in this process print."""
    output = io.StringIO()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(terminal, "print", functools.partial(print, file=output), raising=False)
        yield output


def image(colour: tuple[int, int, int]) -> io.BytesIO:
    file = io.BytesIO()
    Image.new("RGB", (20, 30), colour).save(file, "PNG")
    file.seek(0)
    return file


def is_served(services: Services, digest: str) -> bool:
    try:
        return digest_of(services.reader.image(digest)) == digest
    except Unavailable:
        return False


def test_a_cover_can_be_set_replaced_and_cleared(services: Services, tmp_path: Path) -> None:
    book = catalogue.add_book(services.shop, "Kelp", price="9", copies="1")
    red = covers.set_cover(services.shop, "Kelp", image(RED)).after.details.cover
    assert services.colour("Kelp") == RED
    (file := tmp_path / "photo").write_bytes(image(BLUE).read())
    with printed() as output:
        for _ in range(2):
            services.command("cover", "Kelp", file, "--suggestions", services.suggestions_node)
        assert services.colour("Kelp") == BLUE
        for _ in range(2):
            services.command("cover", "Kelp", "--clear")
    assert services.colour("Kelp") is None
    assert is_served(services, red)
    results = "has a new cover", "already has this cover", "has its generated cover again", "has no cover to clear"
    assert output.getvalue().splitlines() == [f"“Kelp” (id {book.book_id}) {result}." for result in results]


def test_a_folder_is_previewed_and_applied_and_a_repeat_changes_nothing(
    services: Services, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(covers, "_BATCH_FILES", 2)
    for sku in ("D-1", "D-2", "D-3"):
        catalogue.add_book(services.shop, "Dune", price="9", copies="1", isbn="9780340960196", sku=sku)
    catalogue.add_book(services.shop, "Tides", price="9", copies="1", sku="T-1")
    covers.set_cover(services.shop, "D-3", image(BLUE))
    files = {"0-340-96019-1.png": image(RED).read(), "d-3.png": image(GREEN).read(), "T-1.jpg": b"", "IMG_1.jpg": b""}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)

    def report(*options: str) -> str:
        with printed() as output, pytest.raises(SystemExit, match="1"):
            services.command("covers", tmp_path, *options)
        return output.getvalue()

    assert report().splitlines()[-6:] == [
        Containing("2 new, 1 replaced, 0 unchanged"),
        Containing("1 unmatched"),
        Containing("IMG_1.jpg", "ISBN", "SKU"),
        Containing("1 unreadable"),
        Containing("T-1.jpg", "empty"),
        Containing("Nothing was changed", "--yes"),
    ]
    assert [services.colour(sku) for sku in ("D-1", "D-2", "D-3")] == [None, None, BLUE]
    applying = "--yes", "--suggestions", services.suggestions_node
    assert "Done." in report(*applying)
    assert [services.colour(sku) for sku in ("D-1", "D-2", "D-3", "T-1")] == [RED, RED, GREEN, None]
    assert "Covers: 0 new, 0 replaced, 3 unchanged." in report(*applying)


def test_a_remote_shop_needs_the_address_of_the_suggestions_service(services: Services, tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match="with --nodes, also give --suggestions HOST:PORT"):
        services.command("covers", tmp_path, "--yes")
    catalogue.add_book(services.shop, "Reefs", price="9", copies="1")
    with (
        Shop(database_nodes=services.database_nodes, suggestions_node=services.database_nodes[0]) as shop,
        pytest.raises(RefusedError, match="check that the address is that of an upgraded suggestions service"),
    ):
        covers.set_cover(shop, "Reefs", image(RED))


def test_a_cover_for_an_unknown_book_is_not_stored(services: Services) -> None:
    with pytest.raises(NotFoundError):
        covers.set_cover(services.shop, "No Such Book", image((1, 2, 3)))
    with pytest.raises(NotFound):
        services.reader.image(digest_of(encode_cover(image((1, 2, 3)))))


@pytest.mark.parametrize(
    ("content", "digest", "cause"),
    [
        (WEBP_HEADER, "0" * 64, "digest must be the SHA-256"),
        (b"<html>", "", "must be a WebP file"),
        (WEBP_HEADER + bytes(COVER_BYTES_MAX), "", "at most 524288 bytes"),
    ],
    ids=["wrong digest", "not WebP", "too large"],
)
def test_the_service_refuses_an_invalid_image(services: Services, content: bytes, digest: str, cause: str) -> None:
    request = covers_pb2.PutCoverRequest(digest=digest or digest_of(content), image=content)
    with pytest.raises(InvalidInputError, match=cause):
        services.shop.run(services.shop.covers.PutCover, request, timeout=5)


def test_repeating_a_folder_restores_images_that_postgres_has_lost(services: Services, tmp_path: Path) -> None:
    catalogue.add_book(services.shop, "Fiasco", price="9", copies="1", sku="F-1")
    (tmp_path / "F-1.png").write_bytes(image(RED).read())
    covers.apply_folder(services.shop, tmp_path)
    with psycopg.connect(services.postgres.dsn) as connection:
        connection.execute("DROP TABLE covers, schema_versions")
    assert not is_served(services, services.digest("F-1"))
    assert covers.apply_folder(services.shop, tmp_path).unchanged == 1
    assert services.colour("F-1") == RED


def test_a_book_keeps_its_cover_while_postgres_is_down(services: Services) -> None:
    catalogue.add_book(services.shop, "Eden", price="9", copies="1")
    digest = covers.set_cover(services.shop, "Eden", image(RED)).after.details.cover
    services.postgres.stop()
    try:
        with pytest.raises(UnavailableError, match="PostgreSQL cannot store the cover"):
            covers.set_cover(services.shop, "Eden", image(BLUE))
        assert not is_served(services, digest)
    finally:
        services.postgres.start()
    eventually(lambda: is_served(services, digest), "the cover is served again")
    assert services.colour("Eden") == RED


def test_the_first_cover_after_a_restart_of_postgres_is_served(services: Services) -> None:
    catalogue.add_book(services.shop, "Golem", price="9", copies="1")
    covers.set_cover(services.shop, "Golem", image(RED))
    services.postgres.stop()
    services.postgres.start()
    assert services.colour("Golem") == RED


def test_a_frozen_postgres_is_reported_before_the_orchestrator_gives_up(services: Services) -> None:
    services.postgres.pause()
    try:
        with pytest.raises(Unavailable, match="PostgreSQL cannot read the cover"):
            services.reader.image("0" * 64)
    finally:
        services.postgres.resume()
