"""What `cluster recover` tells the owner about a loss."""

from unittest import mock

import pytest

from bookstore.cli import cluster_loss
from shop_rules.settings import stored
from shop_rules.settings.schema import ShopSettings, Stripe
from utils.pb.witness_pb2 import AcceptStoreLossResponse, Verdict
from utils.rpc.errors import Unavailable


async def test_rejected_orders_are_printed_although_no_witness_objected(capsys: pytest.CaptureFixture[str]) -> None:
    rejected = "These orders were interrupted, and are rejected: 1007."
    queue = mock.AsyncMock()
    queue.CrossCheck.return_value = Verdict(is_open=True)
    queue.AcceptStoreLoss.return_value = AcceptStoreLossResponse(missing=[rejected])
    await cluster_loss.accept(queue, "order_executor", [], lambda *words: " ".join(words), wait_s=0)
    assert capsys.readouterr().out.splitlines()[0] == rejected


@pytest.mark.parametrize(
    ("settings", "told"),
    [
        (ShopSettings(), "Warning: The database's settings take no real payments, so the shop is in test mode"),
        (ShopSettings(stripe=Stripe()), "The shop is still live"),
        (Unavailable("no leader"), "The shop may be in test mode"),
    ],
)
async def test_the_last_line_after_a_loss_of_the_database_is_the_shops_mode(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], settings: ShopSettings | Exception, told: str
) -> None:
    queue, database = mock.AsyncMock(), mock.AsyncMock()
    queue.CrossCheck.return_value = Verdict(is_open=True)
    if isinstance(settings, Exception):
        database.read_all.side_effect = settings
    else:
        entries = stored.encode(settings).items()
        database.read_all.return_value = [mock.Mock(key=key, value=value) for key, value in entries]
    monkeypatch.setattr(cluster_loss, "DatabaseClient", lambda _: database)
    await cluster_loss.accept(queue, "db_node", [], lambda *words: " ".join(words), wait_s=0)
    assert told in capsys.readouterr().out.splitlines()[-1]
