"""Mutants of the rules for lasting faults and lost data. See tests/faults/simulation/mutation.py."""

from unittest import mock

import pytest

from order_executor.failing_steps import FailingSteps
from order_queue.witnesses.cross_check import CrossCheck
from order_queue.witnesses.servicer import CrossCheckServicer
from tests.faults.simulation.mutation import mutant
from utils.rpc.detours import Route
from utils.rpc.links import Links
from utils.storage.disk_watcher import DiskWatcher
from utils.two_phase_commit.io.journal import JournalledParticipant

_DETOURS = "tests/unit/rpc/test_detours.py::test_"
_RELAYS = "tests/integration/rpc/test_relay_permissions.py::test_the_callee_authorises_the_original_caller"
_WITNESSES = "tests/integration/order_queue/test_witnesses.py::test_"
_LOST_DATABASE = "tests/faults/system/test_lost_database.py::test_"
_SERVICES = "tests/faults/system/test_services.py::test_"
_CELL = f"{_SERVICES}the_shop_sells_and_names_the_fault"


@mutant(killer=f"{_DETOURS}calls_go_around_a_faulty_link_until_it_recovers[requests-dead]")
def takes_no_detour(patch: pytest.MonkeyPatch) -> None:
    """Mutant: calls keep to a dead link, so the shop stops."""
    patch.setattr(Route, "_suspect", lambda _self: None)


@mutant(killer=f"{_DETOURS}calls_go_around_a_faulty_link_until_it_recovers[requests-slow]")
def ignores_late_pings(patch: pytest.MonkeyPatch) -> None:
    """Mutant: calls keep to a slow link."""
    patch.setattr("utils.rpc.stream.Stream._report_late", lambda _self: None)


@mutant(killer=f"{_DETOURS}a_slow_process_causes_no_detour_and_no_blame_on_the_network")
def direct_link_has_no_head_start(patch: pytest.MonkeyPatch) -> None:
    """Mutant: jitter on a busy machine causes detours."""
    patch.setattr("utils.rpc.detours.LATE_S", 0)


@mutant(killer=f"{_DETOURS}a_slow_process_causes_no_detour_and_no_blame_on_the_network")
def blames_the_network_for_a_slow_process(patch: pytest.MonkeyPatch) -> None:
    """Mutant: `status` reports the links of a process that is short of CPU time."""
    patch.setattr("bookstore.operation.links._is_prompt_during", mock.AsyncMock(return_value=True))


@mutant(killer=_RELAYS)
def relays_any_call(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a detour evades the permission table."""
    patch.setattr("utils.rpc.gate.may_relay", lambda *_: True)


@mutant(killer=_RELAYS)
def relays_to_any_address(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node is an open proxy."""
    patch.setattr(Links, "_check_known", lambda *_: None)


@mutant(killer=f"{_SERVICES}bully_keeps_one_leader_without_a_link_between_its_two_highest_nodes")
def bully_takes_no_detour(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two executors without a direct link cannot agree on a leader."""
    patch.setattr("order_executor.bully.wire.Origin", lambda *_: None)


@mutant(killer=f"{_CELL}[dns]")
def keeps_no_addresses(patch: pytest.MonkeyPatch) -> None:
    """Mutant: nobody finds a new leader while DNS is down."""
    patch.setattr("utils.rpc.names._needs_dns", lambda _address: False)


@mutant(killer=f"{_CELL}[deleted-journal]")
def writes_to_a_deleted_journal(patch: pytest.MonkeyPatch) -> None:
    """Mutant: payment keeps confirming captures that no disk has."""
    patch.setattr(JournalledParticipant, "exit_when_deleted", mock.AsyncMock())


@mutant(killer=f"{_CELL}[slow-journal]")
def hides_a_slow_journal(patch: pytest.MonkeyPatch) -> None:
    """Mutant: `status` does not say why orders are slow."""
    patch.setattr(DiskWatcher, "write_completed", lambda _self: None)


@mutant(killer=f"{_CELL}[postgres-link]")
def hides_the_link_to_postgresql(patch: pytest.MonkeyPatch) -> None:
    """Mutant: orders are not recorded, and `status` says nothing."""
    patch.setattr("bookstore.operation.advice.POSTGRES", "another store")


@mutant(killer=f"{_LOST_DATABASE}status_names_a_step_for_as_long_as_it_fails")
def retries_in_silence(patch: pytest.MonkeyPatch) -> None:
    """Mutant: only the log shows a refund that cannot complete."""
    patch.setattr(FailingSteps, "failed", lambda *_: None)


@mutant(killer=f"{_LOST_DATABASE}an_order_that_the_database_has_lost_can_be_cancelled")
def insists_on_a_lost_sale(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an order from before an accepted loss can never be refunded."""
    patch.setattr("db_node.replicated_participant.precedes_accepted_loss", lambda *_: False)


@mutant(killer=f"{_WITNESSES}bully_elections_do_not_hide_an_older_copy_of_the_database")
def compares_only_log_indexes(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an older copy of the database sells at its old prices."""
    patch.setattr("order_queue.witnesses.rules.noted_writes", lambda _marks: 0)


@mutant(killer=f"{_WITNESSES}an_announced_loss_holds_while_the_database_is_unreachable[True]")
def announces_only_to_the_database(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a recovered queue reuses order numbers while the database is down."""
    patch.setattr(CrossCheckServicer, "_announce_to_postgres", mock.AsyncMock())


@mutant(killer=f"{_WITNESSES}an_announced_loss_holds_while_the_database_is_unreachable[False]")
def new_leader_needs_no_witness(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a recovered queue reuses order numbers while the database and PostgreSQL are down."""
    patch.setattr(CrossCheck, "_must_wait", lambda *_: False)


@mutant(killer=f"{_WITNESSES}without_postgresql_a_lost_database_cannot_hide_an_announced_loss")
def relies_on_a_missing_postgresql(patch: pytest.MonkeyPatch) -> None:
    """Mutant: accepting the database's loss opens a queue that has not skipped its lost numbers."""
    patch.setattr("order_queue.witnesses.rules.postgres_knows_shop", lambda _heard: True)


@mutant(killer=f"{_WITNESSES}no_other_service_can_claim_to_take_orders")
def anyone_takes_orders(patch: pytest.MonkeyPatch) -> None:
    """Mutant: any service can stop the shop with a wrong key."""
    patch.setattr("order_queue.witnesses.servicer._check_claim", lambda *_: None)


@mutant(killer=f"{_DETOURS}a_slow_process_causes_no_detour_and_no_blame_on_the_network")
def overlooks_a_slow_process(patch: pytest.MonkeyPatch) -> None:
    """Mutant: `status` calls a throttled process healthy."""
    patch.setattr("bookstore.operation.links._is_late", mock.AsyncMock(return_value=False))


@mutant(killer="tests/unit/engines/test_engines.py::test_a_damaged_file_is_repaired_and_still_refuses_another_engine")
def takes_damage_for_another_engine(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node whose files were truncated refuses to start."""
    patch.setattr("utils.cluster.engines._engine_named", lambda pinned, _kind: pinned)


@mutant(killer=f"{_WITNESSES}a_recovery_rejects_no_order_that_the_executors_can_still_complete")
def rejects_running_orders(patch: pytest.MonkeyPatch) -> None:
    """Mutant: `cluster recover` rejects the orders that the recovered executors have just begun."""
    patch.setattr("order_queue.witnesses.servicer._stranded", lambda interrupted, *_: interrupted)
