"""The interchangeable node implementations for a model check: the model, the real code, or both in lockstep.

Each implementation takes a state and a message, and returns the next state and the messages sent. States are immutable
and hashable. The methods are documented on the model's classes.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from tests.faults.model.coordinator import ModelCoordinator
from tests.faults.model.decision_log import ModelLog
from tests.faults.model.messages import DATABASE, PAYMENT
from tests.faults.model.participant import ModelParticipant, Resource
from tests.faults.model.rules import Rule


@dataclass(frozen=True)
class Parts:
    """One implementation of each kind of node. A coordinator handles a single order for a single leader."""

    coordinator: Any
    participants: Mapping[str, Any]
    log: Any


def resources(order_ids: tuple[str, ...], copies: int, declined: frozenset[str]) -> tuple[Resource, Resource]:
    """Returns the database's resource and the payment service's resource."""
    return (
        Resource(DATABASE, order_ids, copies),
        Resource(PAYMENT, order_ids, len(order_ids), declined),
    )


def model_parts(database: Resource, payment: Resource, without: frozenset[Rule] = frozenset()) -> Parts:
    participants = {resource.name: ModelParticipant(resource, without) for resource in (database, payment)}
    return Parts(ModelCoordinator(without), participants, ModelLog(without))
