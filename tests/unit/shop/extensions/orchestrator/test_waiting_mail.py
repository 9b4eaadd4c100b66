import pytest

from tests.support.orchestrator.shop import SETTINGS, LiveShop


@pytest.mark.parametrize(
    ("is_live", "awaits_mail_server", "notify"), [(True, True, True), (True, False, False), (False, True, False)]
)
def test_only_a_live_shop_that_lacks_its_mail_server_keeps_email_for_later(
    is_live: bool, awaits_mail_server: bool, notify: bool
) -> None:
    shop = LiveShop(SETTINGS if is_live else None, awaits_mail_server=awaits_mail_server)
    response = shop.order("prepayment") if is_live else shop.post()
    assert shop.queue.records[response.get_json()["orderId"]].order.notify is notify
    assert not shop.get("/shop").get_json()["sendsEmail"]
