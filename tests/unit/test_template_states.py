"""Templates name an order's states by their enums. A misspelt one would only make a condition false."""

from collections.abc import Iterator
from pathlib import Path

import jinja2
import pytest
from jinja2 import nodes

from bookstore.shop.rules.record.order_states import TEMPLATE_STATES

_ROOT = Path(__file__).parents[2]
_ATTRIBUTES = ("payment", "fulfilment", "closing", "dispute", "dispute_status", "state")
_METHODS = ("allows", "has_hold")


def mistakes(source: str) -> Iterator[str]:
    tree = jinja2.Environment(autoescape=True, extensions=["jinja2.ext.i18n"]).parse(source)
    for node in tree.find_all((nodes.Getattr, nodes.Compare, nodes.Call)):
        match node:
            case nodes.Getattr(node=nodes.Name(name=name), attr=member) if name[0].isupper():
                if not hasattr(TEMPLATE_STATES.get(name), member):
                    yield f"{name}.{member}"
            case nodes.Compare(expr=nodes.Getattr(node=nodes.Name(name="similar"))):
                pass  # This is the state of a search.
            case nodes.Compare(expr=nodes.Getattr(attr=name)) if name in _ATTRIBUTES:
                yield from (text.value for text in node.find_all(nodes.Const))
            case nodes.Call(node=nodes.Getattr(attr=name)) if name in _METHODS:
                yield from (text.value for text in node.find_all(nodes.Const))


@pytest.mark.parametrize(
    ("condition", "mistake"),
    [
        ("record.payment == PaymentState.PAYED", "PaymentState.PAYED"),
        ("record.payment == PaymentStatus.PAID", "PaymentStatus.PAID"),
        ("order.record.fulfilment in (FulfilmentState.HELD, 'ready')", "ready"),
        ("record.allows('refund')", "refund"),
    ],
)
def test_a_misspelt_state_and_a_bare_string_are_found(condition: str, mistake: str) -> None:
    assert list(mistakes(f"{{% if {condition} %}}{{% endif %}}")) == [mistake]


def test_every_template_names_only_states_that_exist() -> None:
    paths = [
        path for package in ("bookstore", "orchestrator") for path in (_ROOT / package).glob("**/templates/**/*.*")
    ]
    templates = [path for path in paths if path.suffix in (".html", ".jinja")]
    assert len(templates) > 50
    assert [(path.name, found) for path in templates for found in mistakes(path.read_text())] == []
