"""What `cluster recover` tells the owner about a loss."""

from unittest import mock

import pytest

from bookstore.cli import cluster_loss
from utils.pb.witness_pb2 import AcceptStoreLossResponse, Verdict


async def test_rejected_orders_are_printed_although_no_witness_objected(capsys: pytest.CaptureFixture[str]) -> None:
    rejected = "These orders were interrupted, and are rejected: 1007."
    queue = mock.AsyncMock()
    queue.CrossCheck.return_value = Verdict(is_open=True)
    queue.AcceptStoreLoss.return_value = AcceptStoreLossResponse(missing=[rejected])
    await cluster_loss.accept(queue, "order_executor", lambda *words: " ".join(words), wait_s=0)
    assert capsys.readouterr().out.splitlines()[0] == rejected


@pytest.mark.parametrize(("must_catch_up", "told"), [(False, "takes orders again"), (True, "`settings reopen`")])
async def test_the_last_line_after_a_loss_says_whether_the_shop_sells(
    capsys: pytest.CaptureFixture[str], must_catch_up: bool, told: str
) -> None:
    queue = mock.AsyncMock()
    queue.CrossCheck.return_value = Verdict(is_open=True)
    queue.AcceptStoreLoss.return_value = AcceptStoreLossResponse(must_catch_up=must_catch_up)
    await cluster_loss.accept(queue, "db_node", lambda *words: " ".join(words), wait_s=0)
    assert told in capsys.readouterr().out.splitlines()[-1]
