"""Asks a generative model about an order. Its answer can only add to the risk score of the rules.

The question describes the order but not the customer: it has no name, contact, street or card. The answer is a number
and a word from a list. Customers read our text for that word, never text of the model.
"""

from typing import Annotated, Any, Final, Literal

import msgspec

from fraud_detection.contacts import looks_random, odd_name, unlike_name
from fraud_detection.domains import domain_of
from fraud_detection.rules import Assessment, OrderFacts, Signal, SignalKind
from utils.domain.order import Reason
from utils.generative_ai.prompt import Prompt

# The model gets only so many items, and the number of all.
_ITEMS_MAX: Final = 20

_CONCERNS: Final = {
    "none": "this order is unlike others",
    "resale": "the books look as if they were bought to be sold again",
    "stolen_payment": "the payment does not fit the order",
    "false_identity": "the contact does not look like a person's",
    "automation": "the order looks as if a program had placed it",
}


class Opinion(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """`risk` is 0 for an ordinary order and 100 for certain fraud."""

    risk: Annotated[int, msgspec.Meta(ge=0, le=100)]
    concern: Literal["none", "resale", "stolen_payment", "false_identity", "automation"]


RISK: Final = Prompt(
    name="fraud",
    instructions=(
        "You help an online bookshop to find fraudulent orders. You are given the features of one order and the signals"
        " that fixed rules have found. Say how likely the order is fraudulent, from 0 to 100, and your main concern."
        " Most orders are honest: answer 0 and none unless several features fit a known pattern of fraud."
    ),
    answer=Opinion,
)


def features(facts: OrderFacts, assessment: Assessment) -> dict[str, Any]:
    """Returns the data for the model. The titles are no free text: event A has checked that the shop sells them."""
    customer = facts.customer
    country = facts.billing_address.country.strip().upper()
    region = facts.device_language.rpartition("-")[2].upper()
    return {
        "amount_cents": facts.amount_cents,
        "items": [{"title": item.title, "quantity": item.quantity} for item in facts.items[:_ITEMS_MAX]],
        "titles": len(facts.items),
        "books": sum(item.quantity for item in facts.items),
        "payment": facts.instrument.kind,
        "contact": "email" if domain_of(customer.contact) else "phone",
        "contact_looks_random": looks_random(customer.contact, customer.name),
        "contact_is_unlike_the_name": unlike_name(customer.contact, customer.name),
        "name_is_odd": odd_name(customer.name),
        # The field may contain any text, so only a country code is passed on.
        "country": country if len(country) == 2 and country.isascii() and country.isalpha() else "unknown",
        "browser_region": region if len(region) == 2 and region.isascii() and region.isalpha() else "unknown",
        "rules_score": assessment.score,
        "rules_signals": [signal.reason.code for signal in assessment.signals],
    }


def signal_of(opinion: Opinion, weight_max: int) -> Signal | None:
    """Returns a signal with a weight in proportion to the risk, up to `weight_max`, or None if that is zero."""
    weight = round(opinion.risk * weight_max / 100)
    if weight <= 0:
        return None
    return Signal(SignalKind.MODEL, Reason("second_opinion", _CONCERNS[opinion.concern]), weight)
