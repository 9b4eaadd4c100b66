"""Applies commands to the state machine of a payment cluster."""

from typing import Any

from payment.payment_machine import (
    COMMAND,
    Change,
    ChargedOrder,
    Command,
    PaymentMachine,
    PreparePayment,
)
from payment.payments import Charge
from tests.support.payment.local_payment import GATEWAY
from tests.support.two_phase_commit.builders import CARD, attempt
from utils.two_phase_commit.messages import VoteKind

SIMULATED = Charge(700, CARD)


def apply(machine: PaymentMachine, change: Change) -> Any:
    return machine.apply(1, COMMAND.encode(Command(GATEWAY, change)))


def prepare(machine: PaymentMachine, order: int, charge: Charge, finished_below: int = 0) -> VoteKind:
    return apply(machine, PreparePayment((ChargedOrder(attempt(order=order), order, charge),), finished_below))[0].kind
