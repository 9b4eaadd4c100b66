"""A customer edits the checkout form at random, reloads it, and leaves it and comes back.

After each step, the screen must match a model of what the customer has entered. The request that the page finally sends
goes through the real checkout and order queue, and the stored order must match the model too.
"""

import random
from typing import Any

import pytest
from msgspec.structs import replace
from playwright.sync_api import Page, expect

from tests.browser.storefront.live_shop import SETTINGS, add
from tests.support.chromium import hook, needs_chromium, press
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.orchestrator.customer_area import Customer
from tests.support.orchestrator.fakes import SEALER
from utils.catalogue import CatalogueBook
from utils.domain.delivery import Delivery, DeliveryOption
from utils.domain.order import Address
from utils.settings.schema import Tax

# Not in CI: it takes 60 random steps in a browser. In CI, test_form.py tests the same form with fixed steps.
pytestmark = [pytest.mark.not_in_ci, needs_chromium]

STEPS = 20
BOOK_CENTS = 1000
WORLD = DeliveryOption("World", (), 900)
# The cheaper option of a country comes first.
OPTIONS = (
    DeliveryOption("Inland", ("GB",), 300),
    DeliveryOption("Europe", ("DE", "FR"), 700),
    DeliveryOption("Courier", ("GB", "FR"), 1100),
    DeliveryOption("Air", ("AU",), 2500),
    DeliveryOption("Collection", collect=True),
)
TAX = Tax("0", {"DE": "7", "FR": "5.5"})
# The postal codes of Berlin and Paris are valid in both countries, so no check would notice a mix-up.
PLACES = {"GB": ("SY8 1AB", "Ludlow"), "DE": ("10119", "Berlin"), "FR": ("75001", "Paris"), "AU": ("2000", "Sydney")}
SCREEN = """() => ({
    fields: Object.fromEntries([...document.querySelectorAll("#folds :is(input:not([type]), select)")]
        .filter(({ value }) => value).map(({ id, value }) => [id, value])),
    elsewhere: document.getElementById("ship-elsewhere").checked,
    option: document.querySelector("#shipping-methods :checked").value,
    total: document.getElementById("total").textContent,
})"""


class Visit:
    """Each step acts on the page and on the model."""

    def __init__(self, page: Page, url: str, options: tuple[DeliveryOption, ...], seed: int) -> None:
        self.page, self.url, self.options = page, url, options
        self.random = random.Random(seed)
        self.fields: dict[str, str] = {}
        self.is_elsewhere = False
        self.chosen: DeliveryOption | None = None
        self.copies = 1

    @property
    def destination(self) -> Address:
        return self.address("ship-" if self.is_elsewhere else "")

    @property
    def offered(self) -> list[DeliveryOption]:
        return [each for each in self.options if not each.countries or self.destination.country in each.countries]

    @property
    def option(self) -> DeliveryOption:
        if self.chosen and self.chosen in self.offered:
            return self.chosen
        return next(each for each in self.offered if each.countries)

    @property
    def total_cents(self) -> int:
        return self.copies * BOOK_CENTS + self.option.price_cents

    def address(self, prefix: str) -> Address:
        return Address(*(self.fields.get(prefix + part, "") for part in Address.__struct_fields__))

    def screen(self) -> dict[str, Any]:
        fields = {key: value for key, value in self.fields.items() if self.is_elsewhere or "ship-" not in key}
        total = f"£{self.total_cents / 100:.2f}"
        return {"fields": fields, "elsewhere": self.is_elsewhere, "option": self.option.name, "total": total}

    def enter(self, values: dict[str, str]) -> None:
        for key, value in values.items():
            if key.endswith("country"):
                self.page.select_option(f"#{key}", value)
            else:
                self.page.fill(f"#{key}", value)
        self.fields |= values

    def enter_address(self, prefix: str) -> None:
        country, (postal_code, city) = self.random.choice(list(PLACES.items()))
        street = f"Ring {self.random.randint(1, 99)}"
        values = {"name": f"Ann of {city}", "street": street, "zip": postal_code, "city": city, "country": country}
        self.enter({prefix + part: values[part] for part in self.random.sample(list(values), len(values))})

    def move(self) -> None:
        self.enter_address(self.random.choice(("", "ship-")) if self.is_elsewhere else "")

    def tick(self) -> None:
        self.page.click("#ship-elsewhere")
        self.is_elsewhere = not self.is_elsewhere
        if "ship-country" not in self.fields:
            self.enter_address("ship-")

    def choose(self) -> None:
        self.chosen = self.random.choice([each for each in self.offered if each != self.option])
        self.page.check(f"#shipping-methods [value={self.chosen.name}]")

    def add_copy(self) -> None:
        self.page.click(".more-copies")
        self.copies += 1

    def reload(self) -> None:
        self.page.reload()

    def leave_and_go_back(self) -> None:
        self.page.goto(f"{self.url}healthz")
        self.page.go_back()

    def step(self) -> str:
        steps = [self.choose, self.add_copy, self.reload, self.leave_and_go_back]
        # Collection hides the addresses.
        steps += [self.choose] * 4 if self.option.collect else [self.move, self.tick] * 2
        step = self.random.choice(steps)
        step()
        return step.__name__


@pytest.mark.parametrize("seed", range(3))
def test_the_stored_order_has_the_address_option_and_total_on_the_screen(
    tab: Page, url: str, shop: FakeOrchestrator, seed: int
) -> None:
    options = (WORLD, *OPTIONS) if seed % 2 else OPTIONS
    shop.settings = replace(SETTINGS, delivery=options, tax=TAX, stripe=None)
    shop.catalogue = [CatalogueBook("book-a", "Book A", "Mari Tamm", 2019, BOOK_CENTS, 100, (), "")]
    add(tab, url, "book-a")
    visit, history = Visit(tab, url, options, seed), []
    visit.enter({"contact": "ann@example.org"})
    visit.move()
    for _ in range(STEPS):
        history.append(visit.step())
        expect(hook(tab, "submit-button")).to_be_enabled()
        assert tab.evaluate(SCREEN) == visit.screen(), history
    hook(tab, "terms-accepted").check()
    press(tab)
    expect(hook(tab, "alert-success")).to_be_visible()

    [posted] = shop.posted
    record = Customer(shop.settings).orders(**{"billingAddress": None} | posted.body).record
    stored = Delivery.decoded(SEALER.open(record.delivery, record.order_id))
    assert (stored.shipping_method, record.order.amount_cents) == (visit.option.name, visit.total_cents)
    if not visit.option.collect:
        assert (stored.address, stored.billing_address or stored.address) == (visit.destination, visit.address(""))
        assert record.order.tax_percent == TAX.percent_for(visit.destination.country)
