"""Keeps a live shop from selling and packing after a restore or a loss of data, until its owner has caught up.

Such a shop offers copies that it has sold since, and lists orders that it has shipped. The owner can still record
shipments, payments, refunds and stock counts, because that is how they catch up.
"""

from typing import Final

from bookstore.connection import TIMEOUT_S
from bookstore.errors import MUST_CATCH_UP
from bookstore.shop.books.levels import DISPLAY_TIMEOUT_S
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError, NotFoundError, RefusedError, ShopError
from utils.pb.fulfilment_pb2 import CheckShipmentsRequest
from utils.settings import stored
from utils.settings.schema import ShopSettings

STEPS: Final = (
    "Record again the parcels that you shipped, the payments that you received and the money that you returned.",
    "Look for lost orders among your emails about new orders, and contact those customers.",
    "Count the books that you sold or received, and repeat any changes to books and settings.",
    "If you have changed the back office's password since the backup, change it again: the old one is valid again.",
    "Erase again any customers whom you had erased.",
)
HOW: Final = "Open the back office for the steps, or run `bookstore settings reopen`."


def require_caught_up(current: ShopSettings) -> None:
    """Raises RefusedError."""
    if current.is_catching_up:
        raise RefusedError(f"{MUST_CATCH_UP} {HOW}")


def packing_obstacle(shop: Shop) -> str:
    """Returns why an order that is listed as not shipped may have left already, or "". Raises ShopError.

    Only the database knows whether the owner has caught up. Without it, the queue says whether it has ever lost
    changes, so that a shop that has not can go on packing.
    """
    try:
        flag = shop.run(shop.database.read, stored.CATCHING_UP_KEY, timeout_s=DISPLAY_TIMEOUT_S)
    except NotFoundError:
        return ""
    except ShopError as error:
        if not _may_lack_shipments(shop):
            return ""
        remedy = "Add --database-nodes" if isinstance(error, NotConfiguredError) else "Try again when it responds"
        return f"only the database can confirm that the shop is not catching up after a restore. {remedy}"
    return "the shop's latest changes are lost, and you have not reopened it yet" if flag.value else ""


def _may_lack_shipments(shop: Shop) -> bool:
    response = shop.run(shop.fulfilment.CheckShipments, CheckShipmentsRequest(), timeout=TIMEOUT_S)
    return bool(response.may_be_incomplete)
