"""A mail server on loopback (aiosmtpd) that keeps what it receives, and can fail in the ways that real ones do.

with MailServer() as server:
    start_the_shop(server.environment)
    receipt = server.wait_for(to="ann@example.org", subject="Receipt")
"""

import asyncio
import email
import email.policy
import enum
import random
import ssl
import tempfile
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from email.message import EmailMessage
from pathlib import Path
from typing import Literal, Self
from urllib.parse import quote

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session

from bookstore.launcher.ports import reserve_ports
from tests.support.waiting import TIMEOUT_S, eventually
from utils.identity.authority import Authorities
from utils.identity.spiffe import Identity
from utils.rpc.blocking import BlockingRuntime

HOST = "127.0.0.1"


class MailFault(enum.StrEnum):
    """What the server does after it has read a message. The client must send the message again after each of these."""

    TEMPORARY = "4xx"
    PERMANENT = "5xx"
    # The server says nothing for `hang_s`, and then closes the connection.
    HANG = "hang"
    # The server keeps the message, but closes the connection before it says so.
    ACCEPT_AND_DROP = "accept and drop"


@dataclass(frozen=True)
class ReceivedMail:
    """`sender` and `recipients` are those of the envelope."""

    sender: str
    recipients: tuple[str, ...]
    raw: bytes

    @property
    def message(self) -> EmailMessage:
        return email.message_from_string(self.raw.decode().replace("\r\n", "\n"), policy=email.policy.default)

    @property
    def message_id(self) -> str:
        return str(self.message["Message-ID"])

    @property
    def subject(self) -> str:
        return str(self.message["Subject"])

    @property
    def text(self) -> str:
        return self.message.get_body(("plain",)).get_content()

    @property
    def html(self) -> str:
        return self.message.get_body(("html",)).get_content()


class _LateSmtp(SMTP):
    """A session that waits before it greets. aiosmtpd has no hook for the greeting."""

    async def _handle_client(self) -> None:
        await asyncio.sleep(self.event_handler.greeting_delay_s)
        await super()._handle_client()


class MailServer:
    """Runs in its own thread. With `login`, it accepts mail only from that user name and password.

    It greets each connection after `greeting_delay_s`, as healthy servers do to deter spammers.
    """

    def __init__(
        self,
        security: Literal["plain", "starttls", "tls"] = "plain",
        login: tuple[str, str] | None = None,
        *,
        host: str = HOST,
        certified_host: str = HOST,
        smtputf8: bool = True,
        hang_s: float = 3_600,
        greeting_delay_s: float = 0,
    ) -> None:
        self._security, self._login, self._certified_host, self._smtputf8 = security, login, certified_host, smtputf8
        self._host, self.hang_s = host, hang_s
        self.greeting_delay_s = greeting_delay_s
        (self.port,) = reserve_ports(1)
        # Includes the messages that arrived twice.
        self.messages: list[ReceivedMail] = []
        # Replies by address, such as {"gone@example.org": "550 5.1.1 No such user"}, for senders and recipients.
        # The key "login" refuses every login.
        self.refusals: dict[str, str] = {}
        # How often each fault has happened.
        self.faults: Counter[MailFault] = Counter()
        self.login_attempts = self.failed_logins = 0
        self._next_faults: list[MailFault] = []
        self.fail_randomly(0)
        self._server: asyncio.Server | None = None
        self._sessions: list[SMTP] = []

    def __enter__(self) -> Self:
        self._directory = tempfile.TemporaryDirectory()
        self.ca_file = Path(self._directory.name, "ca.pem")
        self._tls = self._certify()
        self._runtime = BlockingRuntime()
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._runtime.close()
        self._directory.cleanup()

    @property
    def url(self) -> str:
        login = "{}:{}@".format(*(quote(part, safe="") for part in self._login)) if self._login else ""
        return f"{'smtps' if self._security == 'tls' else 'smtp'}://{login}{self._host}:{self.port}"

    @property
    def environment(self) -> dict[str, str]:
        """The variables with which a shop uses this server."""
        return {"SMTP_URL": self.url} | ({} if self._security == "plain" else {"SSL_CERT_FILE": str(self.ca_file)})

    def start(self) -> None:
        """Listens on the same port as before. Does nothing if the server is running."""
        self._runtime.run(self._start())

    def stop(self) -> None:
        """Drops all connections, and refuses new ones."""
        self._runtime.run(self._stop())

    def fail_once(self, *faults: MailFault) -> None:
        """Each of the next messages meets one of the faults."""
        self._next_faults += faults

    def fail_randomly(self, rate: float, *, seed: int = 0, faults: Sequence[MailFault] = tuple(MailFault)) -> None:
        """This share of the messages meets one of the faults. A rate of 0 ends the faults."""
        self._random_faults = (rate, random.Random(seed), faults)

    def received(self, *, to: str = "", subject: str = "") -> list[ReceivedMail]:
        """Returns the messages to this recipient whose subject contains `subject`."""
        return [mail for mail in self.messages if (not to or to in mail.recipients) and subject in mail.subject]

    def wait_for(self, *, to: str = "", subject: str = "", timeout_s: float = TIMEOUT_S) -> ReceivedMail:
        def what() -> str:
            return f"{subject!r} to {to!r}, among {[(mail.recipients, mail.subject) for mail in self.messages]}"

        return eventually(lambda: self.received(to=to, subject=subject), what, timeout_s)[0]

    async def handle_MAIL(self, _smtp: SMTP, session: Session, envelope: Envelope, address: str, _: object) -> str:
        if self._login and not session.authenticated:
            return "530 5.7.0 Authentication required"
        if address in self.refusals:
            return self.refusals[address]
        envelope.mail_from = address
        return "250 OK"

    async def handle_RCPT(self, _smtp: SMTP, _session: Session, envelope: Envelope, address: str, _: object) -> str:
        if address in self.refusals:
            return self.refusals[address]
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, smtp: SMTP, _session: Session, envelope: Envelope) -> str:
        fault = self._fault()
        if fault in (None, MailFault.ACCEPT_AND_DROP):
            self.messages.append(ReceivedMail(envelope.mail_from, tuple(envelope.rcpt_tos), envelope.content))
        if fault is None:
            return "250 OK"
        self.faults[fault] += 1
        if fault is MailFault.TEMPORARY:
            return "451 4.3.0 Try again later"
        if fault is MailFault.PERMANENT:
            return "554 5.3.0 Transaction failed"
        if fault is MailFault.HANG:
            await asyncio.sleep(self.hang_s)
        smtp.transport.abort()
        raise asyncio.CancelledError

    def _fault(self) -> MailFault | None:
        if self._next_faults:
            return self._next_faults.pop(0)
        rate, generator, faults = self._random_faults
        return generator.choice(faults) if generator.random() < rate else None

    def _authenticate(self, _smtp: SMTP, _session: Session, _envelope: Envelope, _how: str, given: LoginPassword):
        self.login_attempts += 1
        if "login" in self.refusals:
            return AuthResult(success=False, handled=False, message=self.refusals["login"])
        is_right = (given.login.decode(), given.password.decode()) == self._login
        self.failed_logins += not is_right
        return AuthResult(success=is_right, handled=False)

    def _certify(self) -> ssl.SSLContext:
        authorities = Authorities(self.ca_file.parent)
        authorities.refresh()
        self.ca_file.write_bytes(authorities.bundle)
        issued = authorities.issue(Identity("mail", "mail"), [self._certified_host])
        chain = self.ca_file.with_name("server.pem")
        chain.write_bytes(issued.key_pem + issued.certificate_pem)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(chain)
        return context

    def _session(self) -> SMTP:
        is_starttls = self._security == "starttls"
        session = _LateSmtp(
            self,
            hostname="mail.example",
            enable_SMTPUTF8=self._smtputf8,
            tls_context=self._tls if is_starttls else None,
            require_starttls=is_starttls,
            authenticator=self._authenticate,
            auth_require_tls=is_starttls,
            loop=asyncio.get_running_loop(),
        )
        self._sessions.append(session)
        return session

    async def _start(self) -> None:
        if self._server is None:
            tls = self._tls if self._security == "tls" else None
            self._server = await asyncio.get_running_loop().create_server(self._session, self._host, self.port, ssl=tls)

    async def _stop(self) -> None:
        if self._server is not None:
            self._server.close()
        sessions, self._server, self._sessions = self._sessions, None, []
        for session in sessions:
            with suppress(AttributeError):  # The connection is already closed.
                session.transport.abort()
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
