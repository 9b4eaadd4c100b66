"""Packs orders: marks them as sent, and writes a page with their packing slips.

The first mark of an order counts, and names the packing list that has its slip. So of two people who pack at the same
time, each gets other orders. The page is written from the marks. If this command dies before that, the next one finds
the name of the unfinished list, and finishes it.
"""

import contextlib
import fcntl
import secrets
import sys
import time
from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from bookstore.launcher.system import write_durably
from bookstore.shop.order_list import TIMEOUT_S, orders
from bookstore.shop.packing_slips import Parcel, page
from bookstore.shop.privacy import CustomerData
from utils.domain.money import SHIPPING_CENTS
from utils.pb import fulfilment_pb2 as pb
from utils.raft.io.files import OsFiles
from utils.rpc.errors import FailedPrecondition, InvalidArgument, NotFound

# Pages hold names and addresses in clear text. `--again` makes them anew.
_PAGE_KEPT_S: Final = 86_400.0


async def pack(stub: Any, customers: CustomerData, folder: Path, operator: str, only: list[str]) -> None:
    """Packs all orders that are to be sent, or only those that `only` names."""
    with _unfinished_list(folder) as packing_list:
        await _mark(stub, customers, packing_list, operator, only)
        if not await write_page(stub, customers, folder, packing_list):
            print("There is nothing to pack.")


async def write_page(stub: Any, customers: CustomerData, folder: Path, packing_list: str) -> bool:
    """Writes the page of a packing list, also again. Returns whether there are parcels on it."""
    parcels: list[Parcel] = []
    async for record in orders(stub, packing_list=packing_list):
        if record.HasField("refund"):
            print(f"Order {record.order_id} has no slip: it was refunded.")
        elif (delivery := customers.delivery(record)) is not None:
            parcels.append((record.order, delivery))
        else:
            print(f"Order {record.order_id} has no slip: the customer's data was erased.")
    if not parcels:
        return False
    # The fastest delivery first.
    parcels.sort(key=lambda parcel: -SHIPPING_CENTS.get(parcel[1].shipping_method, 0))
    _save(folder / f"{packing_list}.html", page(packing_list, parcels))
    return True


async def take_back(stub: Any, operator: str, order_ids: Sequence[str], packing_list: str) -> None:
    """These orders, and those of the packing list, were marked as sent by mistake."""
    listed = [record.order_id async for record in orders(stub, packing_list=packing_list)] if packing_list else []
    for order_id in dict.fromkeys((*order_ids, *listed)):
        # Somebody else may have packed a listed order again in the meantime.
        only = "" if order_id in order_ids else packing_list
        request = pb.TakeBackSentRequest(order_id=order_id, operator=operator, packing_list=only)
        try:
            record = (await stub.TakeBackSent(request, timeout=TIMEOUT_S)).record
            state = (
                f"is on the packing list {record.sent.packing_list} now" if record.HasField("sent") else "is to be sent"
            )
            print(f"Order {order_id} {state}.")
        except (FailedPrecondition, NotFound) as error:
            print(error.message)
        except InvalidArgument as error:
            print(f"“{order_id}” is no order: {error.message}")
    if not order_ids and not listed:
        print("No order is marked as sent with this packing list.")


@contextlib.contextmanager
def _unfinished_list(folder: Path) -> Iterator[str]:
    """Gives the name of a new packing list, or of one that was interrupted. It is kept until the block ends well."""
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    with (folder / "lock").open("ab") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("Another `orders pack` runs here: wait until it has ended.")
        name = folder / "unfinished"
        if name.exists():
            packing_list = name.read_text()
            print(f"Packing list {packing_list} was interrupted. Its new page replaces an earlier one of that name.")
        else:
            packing_list = f"{datetime.now().astimezone():%Y-%m-%d}-{secrets.token_hex(3)}"
            write_durably(name, packing_list)
        yield packing_list
        name.unlink()
        OsFiles().sync_directory(folder)


def _save(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    remove_pages(path.parent, older_than_s=_PAGE_KEPT_S)
    write_durably(path, text)
    print(f"The packing slips are ready. Open and print {path.as_uri()}")


def remove_pages(folder: Path, *, older_than_s: float = 0) -> None:
    for path in folder.glob("*.html"):
        if path.stat().st_mtime <= time.time() - older_than_s:
            path.unlink()


async def _mark(stub: Any, customers: CustomerData, packing_list: str, operator: str, only: list[str]) -> None:
    to_be_sent = [record async for record in orders(stub, to_be_sent=True)]
    for order_id in set(only) - {record.order_id for record in to_be_sent}:
        print(f"Order {order_id} is not to be sent.")
    for record in to_be_sent:
        if only and record.order_id not in only:
            continue
        if customers.delivery(record) is None:
            print(f"Order {record.order_id} cannot be read with this key, and stays unsent.")
            continue
        request = pb.MarkSentRequest(order_id=record.order_id, operator=operator, packing_list=packing_list)
        try:
            await stub.MarkSent(request, timeout=TIMEOUT_S)
        except FailedPrecondition as error:
            # It was refunded a moment ago.
            print(error.message)
