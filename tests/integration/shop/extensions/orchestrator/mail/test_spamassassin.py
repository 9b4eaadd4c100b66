"""Scores each kind of email with SpamAssassin's local rules. Run it with -s to see the scores."""

import mailbox
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.mail import MailKind
from tests.support.logos import logo
from tests.support.mail.examples import DELIVERY, SHOP, mail_about, mail_at, record_of
from tests.support.mail.histories import IN_FULL, ONE_EMMA, PAID, PREPAYMENT, STATEMENT, STRIPE, Order, reported
from tests.support.mail_server import ReceivedMail
from tests.support.needs import needs
from utils.domain.order import Customer
from utils.settings.schema import ShopSettings, Texts

pytestmark = [
    pytest.mark.not_in_ci,
    needs("spamassassin", is_there=bool(shutil.which("spamassassin")), otherwise="spamassassin is not installed"),
]

# Spam begins at 5 points. The rest is left for the rules about the sender's server, which need the network.
SCORE_MAX = 3.0
# Several rules apply only to addresses at free providers. No message is sent.
FREE_MAIL = replace(DELIVERY, customer=Customer("Ann Reader", "ann.reader84@gmail.com"))


def examples(shop: ShopSettings) -> Iterator[tuple[MailKind, ReceivedMail]]:
    orders = {
        MailKind.NEW_ORDER: Order(delivery=FREE_MAIL),
        MailKind.INSTRUCTIONS: Order(delivery=FREE_MAIL),
        MailKind.RECEIPT: Order(delivery=FREE_MAIL).then(IN_FULL),
        MailKind.READY: Order(delivery=replace(FREE_MAIL, collect=True)).then(IN_FULL, "ready"),
        MailKind.SHIPPED: Order(delivery=FREE_MAIL).then(IN_FULL, "shipped"),
        MailKind.REFUNDED: Order(delivery=FREE_MAIL).then(IN_FULL).refund("emma"),
        MailKind.LINK: Order(delivery=FREE_MAIL).then("link"),
        MailKind.WITHDRAWAL: Order(delivery=FREE_MAIL).then(IN_FULL, STATEMENT),
        MailKind.NEW_WITHDRAWAL: Order(delivery=FREE_MAIL).then(IN_FULL, STATEMENT),
    }
    for kind, order in orders.items():
        number = [mail.kind for mail in order.record.mails].index(kind)
        yield kind, mail_at(order.record, number, shop, back_office_url="http://localhost:8082")
    cancelled = record_of(PREPAYMENT, bill_events.Cancel(), delivery=FREE_MAIL)
    yield MailKind.LAPSED, mail_about(cancelled, MailKind.LAPSED, shop)
    failed_refund = record_of(STRIPE, *PAID, ONE_EMMA, reported(RefundState.FAILED))
    yield MailKind.ATTENTION, mail_about(failed_refund, MailKind.ATTENTION, shop)


def verdicts(mails: dict[MailKind, ReceivedMail], directory: Path) -> dict[str, str]:
    """Returns each message's score and rules. One process reads them all, because loading the rules takes seconds."""
    with closing(mailbox.mbox(directory / "mbox")) as box:
        for kind, mail in mails.items():
            # The results come in any order.
            box.add(f"Comments: {kind}\n".encode() + mail.raw.replace(b"\r\n", b"\n"))
    header = "add_header all Verdict _HEADER(Comments)_ _SCORE_ _TESTSSCORES_"
    options = ["use_bayes 0", "report_safe 0", "fold_headers 0", header]
    command = ["spamassassin", "-L", "-x", *(f"--cf={it}" for it in options), "--mbox", directory / "mbox"]
    output = subprocess.check_output(command, env=os.environ | {"HOME": str(directory)}, text=True)
    return dict(re.findall(r"^X-Spam-Verdict: (\w+) (.*)", output, re.MULTILINE))


@pytest.mark.parametrize(
    "shop", [SHOP, replace(SHOP, locale="de-DE"), replace(SHOP, texts=Texts())], ids=["English", "German", "no terms"]
)
def test_no_email_of_a_shop_with_a_logo_looks_like_spam(shop: ShopSettings, tmp_path: Path) -> None:
    mails = dict(examples(replace(shop, logo=logo())))
    found = verdicts(mails, tmp_path)
    assert set(found) == set(MailKind)
    for kind, verdict in found.items():
        print(kind, verdict)
    assert [kind for kind, verdict in found.items() if float(verdict.split()[0]) > SCORE_MAX] == []
