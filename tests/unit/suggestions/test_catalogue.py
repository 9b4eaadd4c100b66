"""LiveCatalogue knows whether the shop takes real payments."""

from suggestions.catalogue import LiveCatalogue
from tests.support.suggestions.fake_database import FakeDatabase
from utils.settings import stored
from utils.settings.schema import ShopSettings, Stripe


async def test_the_shop_is_live_as_its_settings_say_and_if_they_are_unreadable() -> None:
    database = FakeDatabase()
    catalogue = LiveCatalogue((), database)

    async def is_live_after(entries: dict[str, str]) -> bool:
        for key, value in entries.items():
            database.put(key, value)
        assert not [update async for update in catalogue.updates() if update.books or update.removed]
        return catalogue.is_shop_live()

    assert not await is_live_after({})
    assert await is_live_after(stored.encode(ShopSettings(stripe=Stripe())))
    assert not await is_live_after(stored.encode(ShopSettings()))
    assert await is_live_after({stored.HEADER_KEY: "damaged"})
