"""The shop's SMTP client with a real Postfix, and the advice that the owner gets when Postfix refuses."""

import os
import shutil
from collections.abc import Iterator

import pytest

from bookstore.shop.extensions.orchestrator.mail.message import OutgoingMail
from bookstore.shop.extensions.orchestrator.mail.smtp import RecipientRefusedError, SendError, SmtpClient
from bookstore.shop.rules.record.mail import MailKind
from tests.integration.shop.extensions.orchestrator.mail.postfix import RECIPIENT, Postfix, running_postfix
from tests.support.mail.examples import SHOP, mail_about, record_of
from tests.support.needs import needs
from tests.support.waiting import eventually
from utils.api.smtp_url import parse_smtp_url
from utils.domain.order import PaymentMethod

pytestmark = [
    pytest.mark.not_in_ci,
    needs(
        "postfix",
        is_there=os.geteuid() == 0 and all(map(shutil.which, ("postfix", "saslpasswd2"))),
        otherwise="needs root, postfix and sasl2-bin",
    ),
]


@pytest.fixture(scope="module")
def postfix() -> Iterator[Postfix]:
    with running_postfix() as started:
        yield started


@pytest.fixture
def trusted(postfix: Postfix, monkeypatch: pytest.MonkeyPatch) -> Postfix:
    monkeypatch.setenv("SSL_CERT_FILE", str(postfix.certificate))
    return postfix


async def send(url: str, recipient: str = RECIPIENT) -> bytes:
    receipt = mail_about(record_of(PaymentMethod.CARD), MailKind.RECEIPT)
    await SmtpClient(parse_smtp_url(url)).send(OutgoingMail(SHOP.email, recipient, receipt.raw))
    return receipt.raw


async def problem_of(url: str, recipient: str = RECIPIENT) -> str:
    with pytest.raises(SendError) as raised:
        await send(url, recipient)
    return raised.value.problem


async def test_a_receipt_arrives_unchanged_after_starttls_and_a_login(trusted: Postfix) -> None:
    await SmtpClient(parse_smtp_url(trusted.url())).check(SHOP.email)
    sent = (await send(trusted.url())).replace(b"\r\n", b"\n")
    (received,) = eventually(lambda: [it for it in trusted.delivered() if it.endswith(sent)], "the receipt")
    assert b"with ESMTPSA" in received


async def test_each_refusal_blames_the_right_party(trusted: Postfix) -> None:
    assert "refused the user name or password" in await problem_of(trusted.url("wrong"))
    assert "refuses the shop's account" in await problem_of(trusted.url(), "ann@elsewhere.example")
    with pytest.raises(RecipientRefusedError):
        await send(trusted.url(), "nobody@example.org")


async def test_the_advice_for_a_self_signed_certificate_works(postfix: Postfix) -> None:
    url = postfix.url(password="")
    problem = await problem_of(url)
    assert "SSL_CERT_FILE" in problem
    assert "?tls=off" in problem
    await send(f"{url}?tls=off")


async def test_a_login_that_needs_tls_is_not_blamed_on_oauth(postfix: Postfix) -> None:
    assert "Remove tls=off" in await problem_of(f"{postfix.url()}?tls=off")


async def test_a_rate_limit_is_not_blamed_on_the_shops_address() -> None:
    with running_postfix("smtpd_client_message_rate_limit = 1", "anvil_rate_time_unit = 1h") as limited:
        url = f"{limited.url(password='')}?tls=off"
        # Postfix counts a check as a message.
        await SmtpClient(parse_smtp_url(url)).check(SHOP.email)
        assert "limits how much the shop may send (450 4.7.1)" in await problem_of(url)
