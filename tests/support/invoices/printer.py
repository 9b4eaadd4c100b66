"""Prints documents with the code of any release that has invoices. As a program, it reads and writes JSON."""

import re
import sys

import msgspec

from utils.domain.delivery import Delivery
from utils.domain.order import Address, Customer

try:
    # Every release up to 1.5 resolves these paths.
    from utils.invoices.document import document_of
    from utils.invoices.rendering import render_documents

    from utils.domain.order_record import OrderRecord as ShopRecord
except ModuleNotFoundError:
    try:
        # Release 2.0.
        from shop_rules.invoices.document import document_of
        from shop_rules.invoices.rendering import render_documents
        from shop_rules.record.order_record import OrderRecord as ShopRecord
    except ModuleNotFoundError:
        from bookstore.shop.rules.invoices.document import document_of
        from bookstore.shop.rules.invoices.rendering import render_documents
        from bookstore.shop.rules.record.shop_record import ShopRecord


class Specimen(msgspec.Struct):
    """An order's documents are printed in full for the first address. Each further one adds only its own lines."""

    record: ShopRecord
    addresses: list[Address]


def printed(specimen: Specimen) -> list[str]:
    """Returns one line for each document, and for each further address."""
    record = specimen.record
    numbers = [number for number, entry in enumerate(record.entries, 1) if entry.document]
    first, *others = (Delivery(Customer("Ada", ""), address, "Standard") for address in specimen.addresses)
    lines = [_text(render_documents([document_of(record, number, first)])) for number in numbers]
    for delivery in others:
        customer = document_of(record, numbers[0], delivery).customer
        lines.append(f"{delivery.address.country}: {' | '.join(customer)}")
    return lines


def _text(html: str) -> str:
    return " | ".join(part.strip() for part in re.split("<[^>]+>", html) if part.strip())


if __name__ == "__main__":
    specimens = msgspec.json.decode(sys.stdin.buffer.read(), type=list[Specimen])
    sys.stdout.buffer.write(msgspec.json.encode([line for specimen in specimens for line in printed(specimen)]))
