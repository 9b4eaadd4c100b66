"""What a slip shows, in which format, and how its order is shipped."""

from typing import Any

import pytest
from msgspec.structs import replace

from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_queue import ADA
from tests.unit.shop.example_settings import store
from utils.i18n.translation import _, use_locale
from utils.settings.schema import ShopSettings


@pytest.mark.parametrize("gift", [{"gift_wrapping": True}, {"gift_message": "Enjoy!"}, {"recipient": "Grace"}, {}])
def test_only_the_slip_of_a_gift_hides_what_is_meant_for_the_buyer(office: LocalOffice, gift: dict[str, Any]) -> None:
    number = office.queue.paid_order(delivery=replace(ADA, comment="The cheapest will do.", **gift))
    sheets = office.get("/office/orders/slips").html.partition('class="sheets"')[2]
    _start, pick_list, slip = sheets.split("<section>")
    private = ("The cheapest will do.", ADA.customer.contact, "27.90")
    assert (number in slip, office.queue.record(number).order_id in slip) == (True, False)
    assert [text in slip for text in private] == [not gift] * len(private)
    assert (f"order {number}</b>The cheapest will do." in pick_list) == bool(gift)


def test_slips_orders_and_the_counter_follow_the_locale(office: LocalOffice) -> None:
    store(office.shop, ShopSettings(locale="de", time_zone="Asia/Tokyo"))
    number = office.queue.paid_order()
    slips = office.get("/office/orders/slips").text
    with use_locale("de"):
        assert _("Your order %(number)s of %(date)s", number=number, date="18. März 2030") in slips
    assert "27,90 £" in slips
    assert "18.03.2030, 02:46" in office.get("/office/orders").text
    add(office.shop, isbn=HOBBIT)
    assert "Total 12,50 €" in office.submit(office.get("/office/counter"), "Enter", code=HOBBIT).text


def test_the_tracking_fields_are_in_the_order_of_the_slips(office: LocalOffice) -> None:
    slow = office.queue.paid_order()
    fast = office.queue.paid_order(delivery=replace(ADA, shipping_method="Zoom"), shipping_cents=900)
    text = office.get("/office/orders/slips").text
    for prefix in ("Tracking for", "Your order"):
        assert text.index(f"{prefix} {fast}") < text.index(f"{prefix} {slow}")


def test_a_tracking_number_is_shown_as_text(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    office.queue.output("ship", number, "--tracking", "RR123456785GB")
    page = office.get(f"/office/orders/{number}")
    assert "Tracking number: RR123456785GB" in page.text
    assert "Track the parcel" not in page.text
