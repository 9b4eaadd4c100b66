"""Takes away each outside dependency of a live shop, and reads the cause and the remedy on Today."""

import html
import re
import secrets
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.command import output_of
from tests.support.fake_stripe import FakeStripe
from tests.support.mail_server import MailServer
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it starts a shop of its own, for a rare condition.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

OWNER, PASSWORD = "orders@quay-books.example", "correct horse battery"
SETTINGS = f"""
name = "Quay Books"
email = "{OWNER}"
address = "2 Quay Street\\nWhitby YO21 1AA\\nUnited Kingdom"
url = "https://quay-books.example"
tax.percent = 0
texts.terms = "We ship after your payment."
delivery = [{{name = "Standard", countries = ["*"], price = "0"}}]
payment.stripe = {{}}
payment.prepayment = {{account_holder = "Quay Books", iban = "GB82WEST12345698765432"}}
"""
TIMEOUT_S = 90


class Owner:
    """Uses the commands, the terminal of `up` and the back office, and orders as a customer does."""

    def __init__(self, system: RunningSystem, browser: httpx.Client) -> None:
        self.system, self.browser = system, browser
        link = system.back_office_link()
        token = re.findall(r'name="csrf_token" value="(.*?)"', browser.get(link).text)[0]
        browser.post(link, data={"csrf_token": token, "password": PASSWORD, "repeated": PASSWORD})

    def run(self, *arguments: str, typed: str = "") -> str:
        return output_of(self.system.data_directory, *arguments, typed=typed)

    def today(self) -> str:
        section = self.browser.get(self.system.back_office).text.partition('id="attention"')[2]
        return " ".join(html.unescape(re.sub("<.*?>", "", section.partition("</section>")[0])).split())

    def sees(self, *texts: str) -> None:
        eventually(lambda: all(map(self.today().__contains__, texts)), self.today, TIMEOUT_S, pause_s_max=0.5)

    def stops_seeing(self, text: str) -> None:
        eventually(lambda: text not in self.today(), self.today, TIMEOUT_S, pause_s_max=0.5)

    def sees_no_problem(self) -> None:
        self.sees("Nothing needs")

    def is_warned_in_the_terminal(self, text: str) -> None:
        log = self.system.data_directory / "up.log"
        eventually(lambda: re.search(f"Warning: .*{re.escape(text)}", log.read_text()), log.read_text, TIMEOUT_S)

    def unavailable_methods(self) -> list[str]:
        return self.browser.get(f"{self.system.orchestrator_url}/shop").json().get("unavailablePaymentMethods", [])

    def order(self, method: str) -> tuple[httpx.Response, str]:
        """Returns the response and the customer's address."""
        body = order_body(("Book A", 1), paymentMethod=method, shippingMethod="")
        body["user"]["contact"] = address = f"reader-{secrets.token_hex(4)}@example.org"
        return self.browser.post(f"{self.system.orchestrator_url}/checkout", json=body), address


@pytest.fixture
def stripe() -> Iterator[FakeStripe]:
    with FakeStripe(is_live=True) as fake:
        fake.managed_payments = "live"
        yield fake


@pytest.fixture
def mail() -> Iterator[MailServer]:
    with MailServer(login=("quay", "first-password")) as server:
        yield server


@pytest.fixture
def backups(tmp_path: Path) -> Path:
    (folder := tmp_path / "other disk").mkdir()
    return folder


@pytest.fixture
def owner(tmp_path: Path, stripe: FakeStripe, backups: Path) -> Iterator[Owner]:
    variables = {"STRIPE_API_BASE": stripe.url, "BACKUP_DIR": str(backups), **ONE_NODE, **WITHOUT_MODEL}
    with (
        RunningSystem(tmp_path / "shop", variables) as system,
        httpx.Client(timeout=120, trust_env=False) as browser,
    ):
        yield Owner(system, browser)


def test_today_names_the_cause_and_the_remedy_of_each_missing_dependency(
    owner: Owner, stripe: FakeStripe, mail: MailServer, backups: Path, tmp_path: Path
) -> None:
    # The shop goes live with neither a key nor a mail server.
    (file := tmp_path / "shop.toml").write_text(SETTINGS)
    assert "STRIPE_SECRET_KEY is not set" in owner.run(
        "settings", "import", str(file), "--yes", "--confirm", "Quay Books"
    )
    owner.sees("STRIPE_SECRET_KEY is not set", "bookstore secrets set STRIPE_SECRET_KEY")
    owner.sees("SMTP_URL is not set", "bookstore secrets set SMTP_URL")
    owner.is_warned_in_the_terminal("STRIPE_SECRET_KEY is not set")
    owner.is_warned_in_the_terminal("SMTP_URL is not set")
    assert owner.unavailable_methods() == ["stripe"]
    assert owner.order("stripe")[0].status_code == 503
    transfer, customer = owner.order("prepayment")
    assert transfer.json()["bill"]["state"] == "due"

    owner.run("secrets", "set", "STRIPE_SECRET_KEY", typed=f"{stripe.key}\n")
    owner.run("secrets", "set", "SMTP_URL", typed=f"{mail.url}\n")
    assert "GB82" in mail.wait_for(to=customer).text
    # The back office now watches for faults, and knows whom to tell.
    alerts = owner.system.data_directory / "back_office" / "alerts.json"
    eventually(lambda: alerts.exists() and OWNER in alerts.read_text(), "the owner's address is stored", TIMEOUT_S)
    owner.sees("Nothing needs", "Last backup: ", f", in {backups}/shop-")
    assert owner.unavailable_methods() == []

    # The backup folder is checked only every 10 s, so its outage overlaps the others.
    backups.rename(unmounted := tmp_path / "unmounted")
    stripe.is_key_revoked = True
    owner.sees("Stripe does not accept the shop's key", "bookstore secrets set STRIPE_SECRET_KEY")
    stripe.heal()
    stripe.is_down = True
    owner.sees("Stripe cannot be reached", "check the server's internet connection")
    stripe.heal()
    owner.stops_seeing("Stripe")
    owner.sees(f"The backup folder {backups} is missing", "Connect its disk or create it")
    unmounted.rename(backups)

    mail.stop()
    _, customer = owner.order("prepayment")
    owner.sees("nothing listens at the mail server's host and port", "bookstore secrets set SMTP_URL")
    mail.start()
    mail.wait_for(to=customer, timeout_s=TIMEOUT_S)
    owner.stops_seeing("mail")

    owner.run("secrets", "set", "SMTP_URL", typed=mail.url.replace("first-password", "old-password"))
    _, customer = owner.order("prepayment")
    owner.sees("refused the user name or password", "bookstore secrets set SMTP_URL")
    assert "old-password" not in owner.today()
    assert mail.failed_logins == 1
    owner.run("secrets", "set", "SMTP_URL", typed=mail.url)
    mail.wait_for(to=customer)
    owner.sees_no_problem()

    stripe.page_refusal = "Your account cannot currently make live charges."
    assert owner.order("stripe")[0].json()["bill"].get("url") is None
    owner.sees("Card payments are unavailable", stripe.page_refusal, "Stripe's dashboard")
    assert stripe.page_refusal in " ".join(mail.wait_for(to=OWNER, subject="attention").text.split())
    eventually(lambda: owner.unavailable_methods() == ["stripe"], "the storefront offers only the transfer")
    stripe.heal()
    owner.stops_seeing("Card payments are unavailable")
    assert owner.order("stripe")[0].json()["bill"]["url"].startswith(stripe.url)
