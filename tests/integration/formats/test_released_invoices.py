"""Today's code prints each edition exactly as the releases did that issued it.

Both sides use the installed libraries, so only tests/unit/shop/rules/invoices notices a change in their data.

| printing depends on | source |
|---|---|
| wording | bookstore/shop/rules/invoices, and the catalogues' contexts `invoice`, `book format` and `book condition` |
| lines and net prices | `entry_lines.lines_of`, `amounts.tax_in` |
| the layout of an address | utils/text/addresses.py, google-i18n-address |
| reading and naming a country | utils/i18n/countries.py, utils/domain/spelling.py, pycountry, Babel |
| dates and amounts | utils/text, Babel, the time zone database |
"""

import itertools
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from tests.support.invoices import printer, specimens
from tests.support.released import released_code
from utils.i18n import countries

pytestmark = [pytest.mark.not_in_ci, pytest.mark.timeout(900)]


def every_country_name() -> list[str]:
    english = map(countries.country_name, countries.CODES)
    with_remarks = [name + remark for name, remark in itertools.product(english, specimens.REMARKS)]
    known = (countries._in_english(), countries._in_storefront_languages(), countries._in_other_languages())
    return sorted(set(with_remarks).union(countries._by_alpha_3(), *known))


@pytest.mark.parametrize(
    ("commit", "edition"),
    [("34aec63", 0), ("62656be", 1), ("3636c48", 2), ("a8c005e", 2), ("73c8774", 3), ("e243b95", 3)],
)
def test_an_edition_is_printed_as_its_release_printed_it(tmp_path: Path, commit: str, edition: int) -> None:
    orders = [specimen for topic in specimens.TOPICS for specimen in topic(edition)]
    orders += specimens.typed_countries(edition, every_country_name())
    code = released_code(tmp_path, ".", ":!tests", ":!docs", commit=commit)
    script = [sys.executable, "-c", Path(printer.__file__).read_text()]

    issued = msgspec.json.decode(subprocess.check_output(script, input=msgspec.json.encode(orders), cwd=code))

    today = [line for specimen in orders for line in printer.printed(specimen)]
    changed = [f"issued: {old}\ntoday:  {new}" for old, new in zip(issued, today, strict=True) if old != new]
    assert not changed, "\n".join([f"{len(changed)} of {len(issued)} have changed", *changed[:10]])
