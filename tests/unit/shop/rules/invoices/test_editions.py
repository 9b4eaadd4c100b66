"""No change to shared code, a catalogue or a library changes what an edition prints.

tests/integration/formats/test_released_invoices.py shows that the releases print the same, and lists any differences.
"""

import hashlib
import re
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from bookstore.shop.rules.billing.bill_terms import EDITION
from bookstore.shop.rules.invoices.document import document_of
from bookstore.shop.rules.old_formats import countries as old_countries
from tests.support.bookstore.local_queue import ADA
from tests.support.invoices.printer import Specimen, printed
from tests.support.invoices.specimens import DUBLIN, TOPICS, sale, wording
from utils.i18n import countries
from utils.i18n.translation import catalogue

DIGESTS = tomllib.loads(Path(__file__).with_name("digests.toml").read_text())
ADVICE = 'issued invoices would change: see "Editions of invoices" in docs/reference/formats.md'


def digest(value: Any) -> str:
    return hashlib.sha256(msgspec.json.encode(value, order="deterministic")).hexdigest()[:16]


def lines_of(specimens: Iterator[Specimen]) -> list[str]:
    return [line for specimen in specimens for line in printed(specimen)]


def country_tables() -> dict[str, Any]:
    return {
        "old_english": old_countries._in_english(),
        "old_translated": [old_countries._in_storefront_languages(), old_countries._in_other_languages()],
        "english": [countries._in_english(), countries._by_alpha_3()],
        "translated": [countries._in_storefront_languages(), countries._in_other_languages()],
        "territories": [countries._TERRITORIES, countries._AMBIGUOUS],
        "remarks": [countries._OVERSEAS.pattern, countries._NEUTRAL.pattern, countries._REMARKS_MAX],
        "regions": {code: countries._regions(code) for code in (*countries._TERRITORIES, *countries._AMBIGUOUS)},
    }


@pytest.mark.parametrize(
    ("edition", "ending"), [(2, ("Dublin", "D04 V2N9", "Ireland")), (3, ("D04 V2N9 Dublin", "Ireland (Eire)"))]
)
def test_an_edition_reads_the_country_as_its_release_did(edition: int, ending: tuple[str, ...]) -> None:
    delivery = msgspec.structs.replace(ADA, address=DUBLIN)
    assert document_of(sale(edition), 1, delivery).customer == ("Ada", "1 Main St", *ending)


@pytest.mark.parametrize("topic", TOPICS)
@pytest.mark.parametrize("edition", range(EDITION + 1))
def test_an_edition_prints_what_it_always_did(edition: int, topic: Callable[[int], Iterator[Specimen]]) -> None:
    assert digest(lines_of(topic(edition))) == DIGESTS[topic.__name__].get(str(edition)), ADVICE


def test_no_name_of_a_country_is_added_or_removed() -> None:
    """An unknown country is printed as it was typed, and no specimen can foresee which name will become known."""
    assert {name: digest(table) for name, table in country_tables().items()} == DIGESTS["country_tables"], ADVICE


def test_the_specimens_print_every_message_of_the_invoices() -> None:
    text = "\n".join(line for edition in range(EDITION + 1) for line in lines_of(wording(edition)))
    messages = [message.id for message in catalogue("de") if message.context == "invoice"]
    assert messages
    for message in messages:
        fixed_parts = re.split(r"%\(\w+\)s", message.replace("%%", "%"))
        assert re.search("[^|]+".join(map(re.escape, fixed_parts)), text), message
