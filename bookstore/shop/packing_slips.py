"""The page of packing slips: what to fetch from the shelf, and then a sheet for each parcel."""

from collections import Counter
from collections.abc import Sequence
from html import escape
from typing import Final

from bookstore.shop.order_list import local_time
from utils.domain.delivery import Delivery
from utils.pb.order_queue_pb2 import QueuedOrder

Parcel = tuple[QueuedOrder, Delivery]

_STYLE: Final = """
@page { size: A4; margin: 18mm }
body { font: 11pt/1.45 system-ui, sans-serif; color: #111; max-width: 174mm; margin: 0 auto; padding: 1rem }
section { break-after: page; padding-bottom: 2rem }
section:last-child { break-after: auto }
header { display: flex; justify-content: space-between; gap: 2rem; margin-bottom: 10mm }
h1 { font-size: 15pt; margin: 0 }
address { font: 13pt/1.4 inherit; font-style: normal; font-size: 13pt; white-space: pre-line }
.shipping { border: 2pt solid; padding: .15em .6em; font-weight: 700; font-size: 13pt; height: min-content }
table { width: 100%; border-collapse: collapse; margin: 8mm 0 }
th, td { text-align: left; padding: .45em .6em .45em 0; border-bottom: .5pt solid #999; vertical-align: top }
th:first-child, td:first-child { width: 4em; text-align: right; padding-right: 1.4em }
tr, .note { break-inside: avoid }
td:last-child::after { content: "\\2610"; float: right }
.note { border-left: 3pt solid #111; padding: .1em 0 .1em .9em; margin: 5mm 0; white-space: pre-line }
.note b { display: block }
.small { color: #555; font-size: 9pt; overflow-wrap: anywhere }
@media screen { section { border-bottom: 1px dashed #999; margin-bottom: 2rem } }
"""


def page(packing_list: str, parcels: Sequence[Parcel]) -> str:
    """Returns HTML without scripts or outside resources. What customers have typed is escaped."""
    copies = Counter[str]()
    for order, _ in parcels:
        copies.update({item.title: item.quantity for item in order.items})
    count = "1 parcel" if len(parcels) == 1 else f"{len(parcels)} parcels"
    return f"""<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Packing list {escape(packing_list)}</title>
<style>{_STYLE}</style>
<section>
<h1>{count} to pack</h1>
<p class="small">Packing list {escape(packing_list)}</p>
{_table(sorted(copies.items()))}
</section>
{"".join(_slip(*parcel) for parcel in parcels)}
</html>
"""


def _slip(order: QueuedOrder, delivery: Delivery) -> str:
    wrapping = "Wrap it as a gift." if delivery.gift_wrapping else ""
    return f"""<section>
<header>
<address>{escape(address_lines(delivery))}</address>
<div class="shipping">{escape(delivery.shipping_method)}</div>
</header>
<h1>Your order of {local_time(order.accepted_at_ms)[:10]}</h1>
<p class="small">Order {escape(order.order_id)} · {escape(delivery.customer.contact)}</p>
{_table([(item.title, item.quantity) for item in order.items])}
{_note("Packing", wrapping)}{_note("Message for the gift", delivery.gift_message)}{_note("Comment", delivery.comment)}
</section>
"""


def address_lines(delivery: Delivery) -> str:
    address = delivery.address
    lines = (delivery.customer.name, address.street, f"{address.zip} {address.city}", address.state, address.country)
    # Many people type the city again as the state.
    return "\n".join(line.strip() for line in lines if line.strip() and line != address.city)


def _table(copies: Sequence[tuple[str, int]]) -> str:
    rows = "".join(f"<tr><td>{count}<td>{escape(title)}" for title, count in copies)
    return f"<table><tr><th>Copies<th>Title{rows}</table>"


def _note(name: str, text: str) -> str:
    return f'<div class="note"><b>{name}</b>{escape(text)}</div>' if text.strip() else ""
