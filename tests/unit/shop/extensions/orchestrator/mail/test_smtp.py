import asyncio
from collections import Counter

import pytest

from bookstore.shop.extensions.orchestrator.mail import smtp
from bookstore.shop.extensions.orchestrator.mail.message import OutgoingMail
from bookstore.shop.extensions.orchestrator.mail.smtp import (
    LoginPausedError,
    RecipientRefusedError,
    SendError,
    ServerUnusableError,
    SmtpClient,
)
from tests.support.mail_server import HOST, MailFault, MailServer
from utils.api.smtp_url import Security, SmtpServer, parse_smtp_url
from utils.config import ConfigError

LOGIN = ("shop@moor.example", "s3cret/ä:#@%?")
SHOP, ANN = "shop@moor.example", "ann@example.org"


async def send(server: MailServer | SmtpServer, recipient: str = ANN) -> None:
    client = SmtpClient(parse_smtp_url(server.url) if isinstance(server, MailServer) else server)
    await client.send(OutgoingMail(SHOP, recipient, f"To: {recipient}\r\n\r\n.\r\nHello\r\n".encode()))


@pytest.mark.parametrize(
    ("url", "server"),
    [
        ("smtp://mail.example", SmtpServer("mail.example", 587, Security.STARTTLS)),
        ("smtp://10.0.0.5:25/", SmtpServer("10.0.0.5", 25, Security.STARTTLS)),
        ("smtp://localhost.example", SmtpServer("localhost.example", 587, Security.STARTTLS)),
        ("smtp://[::1]:1025", SmtpServer("::1", 1025, Security.STARTTLS_IF_OFFERED)),
        ("smtp://relay:25?tls=off", SmtpServer("relay", 25, Security.NONE)),
        (
            "SMTPS://a@b.example:p+q%2F:@ r@mail.example\n",
            SmtpServer("mail.example", 465, Security.TLS, "a@b.example", "p+q/:@ r"),
        ),
    ],
)
def test_reads_the_url(url: str, server: SmtpServer) -> None:
    assert parse_smtp_url(url) == server


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        ("me:s3cret@mail.example", "must look like"),
        ("https://me:s3cret@mail.example", "must look like"),
        ("smtp://me:s3cret", "must look like"),
        ("smtp://me:s3cret/x@mail.example", "write / as %2F"),
        ("smtp://me:123#s3cret@mail.example", "# as %23"),
        ("smtp://me:[s3cret@mail.example", "must look like"),
        ("smtp://me:s3cret%ff@mail.example", "% as %25"),
        ("smtp://me:s3cret@mail..example", "must look like"),
        ("smtp://me:s3cret@mail.example:99999", "must look like"),
        ("smtp://me:123?s3cret@mail.example", "only the options"),
        ("smtp://s3cret@mail.example", "both a user name and a password"),
        ("smtp://me:s3cret@mail.example:465", "write smtps://"),
        ("smtps://me:s3cret@mail.example?tls=off", "needs smtp://"),
        ("smtp://me:s3cret@mail.example?from=me", "one email address"),
    ],
)
def test_a_bad_url_is_refused_without_showing_the_password(url: str, cause: str) -> None:
    with pytest.raises(ConfigError, match=cause) as raised:
        parse_smtp_url(url)
    assert "s3cret" not in str(raised.value)
    assert raised.value.__context__ is None


@pytest.mark.parametrize("security", ["plain", "starttls", "tls"])
async def test_logs_in_and_sends(security: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with MailServer(security, LOGIN) as server:
        monkeypatch.setenv("SSL_CERT_FILE", str(server.ca_file))
        await send(server)
    (mail,) = server.messages
    assert (mail.sender, mail.recipients, mail.text) == (SHOP, (ANN,), ".\nHello\n")


@pytest.mark.parametrize("security", ["starttls", "tls"])
@pytest.mark.parametrize("is_ca_known", [False, True], ids=["unknown CA", "wrong host"])
async def test_a_server_with_a_bad_certificate_never_gets_the_password(
    security: str, is_ca_known: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    with MailServer(security, LOGIN, certified_host="other.example" if is_ca_known else HOST) as server:
        if is_ca_known:
            monkeypatch.setenv("SSL_CERT_FILE", str(server.ca_file))
        with pytest.raises(ServerUnusableError, match="certificate is not trusted") as raised:
            await send(server)
    assert ("the server's name" if is_ca_known else "SSL_CERT_FILE") in raised.value.problem
    assert server.login_attempts == 0


async def test_a_server_without_starttls_never_gets_the_password() -> None:
    with MailServer("plain", LOGIN) as server, pytest.raises(ServerUnusableError, match="STARTTLS"):
        await send(SmtpServer(HOST, server.port, Security.STARTTLS, *LOGIN))
    assert server.login_attempts == 0


@pytest.mark.parametrize(("login", "cause"), [((SHOP, "wrong"), r"user name or password .*535"), ((), "wants a login")])
async def test_a_failed_login_keeps_the_message(login: tuple[str, ...], cause: str) -> None:
    with MailServer("plain", LOGIN) as server, pytest.raises(ServerUnusableError, match=cause):
        await send(SmtpServer(HOST, server.port, Security.NONE, *login))


@pytest.mark.parametrize("refused", ["login", SHOP, ANN])
@pytest.mark.parametrize(
    "reply",
    [
        "550 5.7.30 Basic authentication is not supported for Client Submission.",
        "535 5.7.139 Authentication unsuccessful, SmtpClientAuthentication is disabled for the Tenant.",
    ],
)
async def test_a_provider_that_has_switched_off_passwords_is_not_a_wrong_password(refused: str, reply: str) -> None:
    with MailServer("plain", LOGIN) as server:
        server.refusals[refused] = reply
        with pytest.raises(ServerUnusableError, match="has switched off logins with a password") as raised:
            await send(server)
    assert "a new password will not help" in raised.value.problem


async def test_concurrent_messages_try_a_wrong_password_once_although_the_server_offers_two_mechanisms() -> None:
    with MailServer("plain", LOGIN) as server:
        client = SmtpClient(SmtpServer(HOST, server.port, Security.NONE, SHOP, "wrong"))
        errors = await asyncio.gather(
            *(client.send(OutgoingMail(SHOP, ANN, b"")) for _ in range(3)), return_exceptions=True
        )
    assert Counter(map(type, errors)) == {ServerUnusableError: 1, LoginPausedError: 2}
    assert server.login_attempts == 1


@pytest.mark.parametrize(
    ("address", "reply", "error"),
    [
        (ANN, f"550 5.1.1 <{ANN}>: Recipient address rejected: User unknown", RecipientRefusedError),
        (ANN, f"550 No mailbox {ANN}", RecipientRefusedError),
        (ANN, "550 Requested action not taken: mailbox unavailable", SendError),
        ("author@example.org", "550 No mailbox author@example.org", RecipientRefusedError),
        (ANN, f"450 4.2.0 <{ANN}>: Greylisted", SendError),
        (ANN, f"554 5.7.1 <{ANN}>: Relay access denied", SendError),
        (ANN, "550 relay not permitted", SendError),
        (ANN, "530 Must log on first", SendError),
        (ANN, f"550 5.1.0 <{SHOP}>: Sender address rejected: User unknown", SendError),
        (ANN, "550 5.4.5 Daily sending quota exceeded", SendError),
        (SHOP, f"550 5.1.1 <{SHOP}>: unknown", ServerUnusableError),
    ],
)
async def test_only_a_permanent_refusal_of_the_recipient_is_final(address: str, reply: str, error: type) -> None:
    with MailServer() as server:
        server.refusals[address] = reply
        with pytest.raises(error, match=reply[:3]) as raised:
            await send(server, ANN if address == SHOP else address)
    assert raised.type is error
    assert "@" not in str(raised.value)


@pytest.mark.parametrize(
    ("refused", "reply", "cause"),
    [
        (ANN, "450 4.7.1 Error: too many recipients from 192.0.2.1", "limits how much"),
        (SHOP, "452 4.3.1 Insufficient system storage", "for now"),
    ],
)
async def test_a_temporary_refusal_does_not_advise_another_account(refused: str, reply: str, cause: str) -> None:
    with MailServer() as server:
        server.refusals[refused] = reply
        with pytest.raises(SendError, match=cause) as raised:
            await send(server)
    assert "SMTP_URL" not in raised.value.problem


@pytest.mark.parametrize("fault", MailFault)
async def test_a_fault_after_the_content_keeps_the_message(fault: MailFault) -> None:
    with MailServer(hang_s=0) as server:
        server.fail_once(fault)
        with pytest.raises(SendError) as raised:
            await send(server)
        assert raised.type is SendError
        await send(server)
    assert len(server.messages) == 1 + (fault is MailFault.ACCEPT_AND_DROP)


async def test_gives_up_on_a_server_that_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(smtp, "ACCEPT_TIMEOUT_S", 0.1)
    with MailServer() as server:
        server.fail_once(MailFault.HANG)
        with pytest.raises(SendError, match="did not respond in time"):
            await send(server)


async def test_says_that_the_server_is_down() -> None:
    with MailServer() as server:
        server.stop()
        with pytest.raises(ServerUnusableError, match="nothing listens"):
            await send(server)


async def test_an_address_that_is_not_ascii_needs_a_server_with_smtputf8() -> None:
    with MailServer() as server:
        await send(server, "jörg@example.org")
    assert server.messages[0].recipients == ("jörg@example.org",)
    with MailServer(smtputf8=False) as server, pytest.raises(RecipientRefusedError, match="SMTPUTF8"):
        await send(server, "jörg@example.org")
