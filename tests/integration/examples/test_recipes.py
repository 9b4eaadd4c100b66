"""The recipes' edits fit today's files, and are complete."""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from bookstore.backup.target import Target
from bookstore.cli import cluster
from tests.support.recipes import ROOT, code_blocks, edited_files
from utils.domain.order import QueuedOrder
from utils.storage.format_levels import NEWEST_LEVEL
from utils.verification.events import Event

SHOW_THE_SEVENTH_CHECK = """
from bookstore.shop.sales import order_history
from lab import verification_steps
from orchestrator.api.history_responses import event_text
from utils.clocks.history import HistoryEvent
from utils.verification.events import CLOCK_OF, OWNER, SERVICES

print([CLOCK_OF["F"][service] for service in SERVICES])
print(event_text(HistoryEvent(host=OWNER["G"], name="G", clock=CLOCK_OF["G"])))
print(verification_steps.script())
print(order_history._SENTENCES["G"])
"""

VERIFY_AN_ORDER = """
from contextlib import closing

from tests.integration.verification.checkouts import VerificationStage, order
from utils.clocks.history import unpack
from utils.rpc.blocking import BlockingRuntime

with closing(BlockingRuntime()) as runtime, closing(VerificationStage(runtime)) as shop:
    verdict = shop.verification.verify(order(), timeout_s=30)
    shop.wait_until_gone()
events = [unpack(event) for event in verdict.history]
print(verdict.reasons, [x.name + y.name for x in events for y in events if x.clock.concurrent_with(y.clock)])
"""

CARRY_THE_NEW_FIELD = """
from bookstore.shop.extensions.order_queue import log_format
from order_queue.queue_commands import Bounds, Enqueue
from orchestrator.model.stages import PricedCheckout
from orchestrator.api.schemas import parse_checkout
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import PaymentInstrument, PaymentMethod, PricedItem
from utils.wire import convert

priced = PricedCheckout("a" * 32, parse_checkout({"plasticFree": True}), (), (PricedItem("Emma", 1, 9),), (), 0, 9, "")
accepted = priced.accepted(PaymentInstrument(PaymentMethod.CARD, "visa", "1111"), (), 0, VectorClock())
received = convert.queued_order_from_proto(convert.queued_order_to_proto(accepted))
command, level, _ = log_format.decode(log_format.encode(Enqueue(received, b"", Bounds(1, 1))))
print(command.order.plastic_free, level)
"""


RANK_THREE_ORDERS = """
from orchestrator.api.schemas import parse_checkout
from orchestrator.model.stages import PricedCheckout
from order_queue import log_format
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Bounds, Enqueue
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import PaymentInstrument, PaymentMethod, PricedItem
from utils.wire import convert

queue = QueueMachine()
for index, (name, method, books) in enumerate([("a", "Standard", 1), ("b", "Standard", 5), ("c", "Express", 1)], 1):
    request = parse_checkout({"shippingMethod": method})
    priced = PricedCheckout(name * 32, request, (), (PricedItem("Emma", books, 9),), (), 0, 9 * books, "")
    accepted = priced.accepted(PaymentInstrument(PaymentMethod.CARD, "visa", "1111"), (), 0, VectorClock())
    received = convert.queued_order_from_proto(convert.queued_order_to_proto(accepted))
    queue.apply(index, log_format.encode(Enqueue(received, b"", Bounds(9, 9))))
print(*(record.order_id[0] for record in queue.queue.first_pending(3)), queue.active_level)
"""


def follow(recipe: str, folder: Path) -> None:
    """Copies the packages that the recipe edits to `folder`, and edits them there."""
    files = {path: text for path, text in edited_files(recipe).items() if not path.startswith("tests/")}
    for package in {Path(path).parts[0] for path in files}:
        shutil.copytree(ROOT / package, folder / package)
    for path, text in files.items():
        (folder / path).write_text(text)


def python_output(folder: Path, *arguments: str) -> str:
    environment = os.environ | {"PYTHONPATH": f"{folder}:{ROOT}"}
    return subprocess.check_output([sys.executable, *arguments], cwd=folder, env=environment, text=True)


@pytest.mark.skipif("G" in Event.__members__, reason="the recipe was followed")
def test_a_seventh_check_is_shown_everywhere_once_it_is_declared(tmp_path: Path) -> None:
    follow("Add a seventh check", tmp_path)
    output = python_output(tmp_path, "-c", SHOW_THE_SEVENTH_CHECK)
    assert output.splitlines()[:2] == ["[4, 2, 1]", "G: street checked"]
    assert "G: the street was checked." in output
    assert '"G": "the street is checked"' in output
    assert '["received", "A", "B", "D", "C", "E", "G", "F"]' in output


def test_two_changed_lines_make_c_and_d_concurrent_and_no_other_events(tmp_path: Path) -> None:
    follow("Run two checks concurrently", tmp_path)
    assert "() ['CD', 'DC']" in python_output(tmp_path, "-c", VERIFY_AN_ORDER).splitlines()


@pytest.mark.skipif("plastic_free" in QueuedOrder.__struct_fields__, reason="the recipe was followed")
def test_a_new_field_of_the_checkout_reaches_the_queues_log_at_a_new_level(tmp_path: Path) -> None:
    follow("Add a field to the checkout", tmp_path)
    python_output(tmp_path, "-m", "utils.pb.generate")
    assert python_output(tmp_path, "-c", CARRY_THE_NEW_FIELD) == f"True {NEWEST_LEVEL + 1}\n"


@pytest.mark.skipif("is_express" in QueuedOrder.__struct_fields__, reason="the recipe was followed")
def test_an_express_order_overtakes_a_larger_one(tmp_path: Path) -> None:
    follow("Choose another priority", tmp_path)
    python_output(tmp_path, "-m", "utils.pb.generate")
    assert python_output(tmp_path, "-c", RANK_THREE_ORDERS) == f"c b a {NEWEST_LEVEL + 1}\n"


def test_the_override_file_mounts_the_participants_volumes_where_they_are_filled() -> None:
    (override,) = map(yaml.safe_load, code_blocks("Add a participant", "yaml"))
    ours = yaml.safe_load((ROOT / "docker-compose.yaml").read_text())["services"]
    services = override["services"]
    _, data, identity = (mount.partition(":")[0] for mount in services["loyalty"]["volumes"])
    assert services.keys() - ours.keys() == {"loyalty"}
    assert services["restore"]["volumes"] == [f"{data}:/shop/loyalty"]
    for name in ("certificates", "authority"):
        assert services[name]["volumes"] == [f"{identity}:{ours[name]['environment']['GRANTED_DIR']}/loyalty"]
    for name in ("certificates", "authority", "order_executor_1", "orchestrator", "backups"):
        assert ours[name]["environment"]["PARTICIPANTS"] == "${PARTICIPANTS:-}"
    executors = ours["order_executor_1"]["environment"]["ORDER_EXECUTOR"]
    assert services["loyalty"]["environment"]["ORDER_EXECUTOR"] == executors


def test_a_restore_in_containers_notices_a_participant_without_a_volume(tmp_path: Path) -> None:
    (tmp_path / "mounted").mkdir()
    participants = ["payment-service", "mounted", "loyalty"]
    assert Target(tmp_path, database_url="postgresql://").without_volume(participants) == ["loyalty"]
    assert Target(tmp_path).without_volume(participants) == []


def test_a_cluster_of_ones_own_needs_its_nodes(tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match=r"clusters are order_queue, .* cluster --nodes HOST:PORT status counter`"):
        cluster.run(tmp_path, argparse.Namespace(action="status", cluster="counter", nodes=None))
