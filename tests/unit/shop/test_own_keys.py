"""`db set` and the plain writes of DatabaseClient cannot damage what the shop stores."""

import pytest

from bookstore.shop import storage
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from db_node.database_machine import WriteAll
from db_node.remembered_requests import RequestId
from tests.support.bookstore.local_database import LocalDatabase, import_text, run
from utils.settings import stored
from utils.settings.schema import ShopSettings


def test_the_settings_survive_a_write_to_one_of_their_keys(shop: Shop, database: LocalDatabase) -> None:
    settings = ShopSettings(name="Kelp Books")
    database.apply(WriteAll(dict(stored.encode(settings)), RequestId("an import", 1)))
    with pytest.raises(SystemExit, match="bookstore settings import"):
        run("db", "set", "settings:part:0", "x")
    with pytest.raises(ShopError, match="bookstore settings import"):
        shop.run(shop.database.write_all, {"motto": "x", "settings:part:0": "x"}, timeout_s=10)
    assert storage.read_stored_settings(shop).settings == settings
    assert database.value("motto") is None


@pytest.mark.usefixtures("shop")
@pytest.mark.parametrize(
    ("key", "command"),
    [
        ("identity:1", "bookstore audit"),
        ("office:head", "bookstore back-office link"),
        ("stocktake:1", "bookstore books count"),
        ("cnt:1:Kelp", "bookstore books count"),
        ("going-live:1", "bookstore settings import"),
        ("book:Kelp", "bookstore books edit"),
    ],
)
def test_a_refusal_names_the_right_command(database: LocalDatabase, key: str, command: str) -> None:
    with pytest.raises(SystemExit, match=command):
        run("db", "set", key, '{"shop_id": "mine"}')
    assert database.value(key) is None


def test_every_key_that_the_catalogue_stores_is_refused_except_for_stock_and_prices(
    shop: Shop, database: LocalDatabase
) -> None:
    import_text(shop, "title,price,copies\nKelp,12,5\n")
    run("books", "stock", "Kelp", "+2", "--reference", "note 7")
    run("books", "remove", "Kelp")
    for key in database.machine.keyspace.stored.keys() - {"stock:Kelp", "price:Kelp"}:
        with pytest.raises(SystemExit, match="bookstore books"):
            run("db", "set", key, database.value(key))


@pytest.mark.usefixtures("shop")
@pytest.mark.parametrize(
    "key",
    ["stock:Kelp", "price:Kelp", "visits", "settings", "books:read", "identity:12", "import:2024", "stocktake:10"],
)
def test_stock_prices_and_the_user_s_keys_can_be_set(database: LocalDatabase, key: str) -> None:
    run("db", "set", key, 7)
    assert database.value(key) == 7
