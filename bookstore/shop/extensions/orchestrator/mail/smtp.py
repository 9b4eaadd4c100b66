"""Hands one message to the mail server, and says what a failure means for the message and for the owner."""

import asyncio
import math
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Final, cast

import aiosmtplib

from bookstore.shop.extensions.orchestrator.mail.message import OutgoingMail
from bookstore.shop.extensions.orchestrator.mail.replies import STATUS, Blame, blame, is_rate_limit, refuses_passwords
from utils.api.smtp_url import Security, SmtpServer

# RFC 5321 (4.5.3.2) gives each step its own time. This is that of the greeting, MAIL and RCPT. It also serves for the
# steps without a time in the RFC: connecting, EHLO, STARTTLS and AUTH.
COMMAND_TIMEOUT_S: Final = 300.0
# The limit for the reply to DATA, which asks for the content.
DATA_TIMEOUT_S: Final = 120.0
# The content is one block, which gets three minutes. The server then has ten to accept it.
ACCEPT_TIMEOUT_S: Final = 180.0 + 600.0
# Healthy servers greet late to deter spammers, but not this late. The next status report tells the owner within 45 s.
SLOW_AFTER_S: Final = 43.0
# A server with fail2ban may ban the shop's address after three failed logins in ten minutes.
LOGIN_PAUSE_S: Final = 310.0
_QUIT_TIMEOUT_S: Final = 1.0
# Servers often offer CRAM-MD5 although it cannot work with their hashed passwords.
_MECHANISMS: Final = ("plain", "login", "cram-md5")
_UNKNOWN_MECHANISM: Final = 504
# OpenSSL's X509_V_ERR codes. The first group includes self-signed certificates.
_UNKNOWN_ISSUER: Final = (18, 19, 20, 21)
_WRONG_NAME: Final = (62, 64)

_SET_URL: Final = "run `bookstore secrets set SMTP_URL`."
_IF_IT_LASTS: Final = f"The shop keeps trying. If the server's name or port is wrong, {_SET_URL}"
_ASK_PROVIDER: Final = f"Ask your mail provider whether the account may send. To use another account, {_SET_URL}"
_LOGIN_IS_REPEATED: Final = "The shop tries again every five minutes."
_OTHER_ACCOUNT: Final = (
    "The shop cannot log in with OAuth, and a new password will not help. Ask your mail administrator to allow SMTP "
    f"with a password, or send through a relay or a mail service that accepts one. To use that, {_SET_URL}"
)


class SendError(Exception):
    """The message should be sent again. No text has an address or a secret, so all can be logged."""

    def __init__(self, cause: str, remedy: str = _IF_IT_LASTS, blames: Blame = Blame.UNKNOWN) -> None:
        super().__init__(cause)
        self.blames = blames
        # What the owner reads if the failure affects the whole shop.
        self.problem = f"Email is not being sent, because {cause}. {remedy}"


class ServerUnusableError(SendError):
    """The failure has nothing to do with this message, so the next one would meet it too."""


class AbandonedError(Exception):
    """The content was not sent, because somebody else may send the message."""


class LoginPausedError(Exception):
    """Nothing was tried, because another login has just failed."""


class RecipientRefusedError(Exception):
    """The server will never accept this recipient. The text can be logged."""


class SmtpClient:
    """Opens one connection for each message, so no failure can affect a second message."""

    def __init__(self, server: SmtpServer) -> None:
        self._server = server
        # The default context verifies the host name, and reads SSL_CERT_FILE.
        self._tls = ssl.create_default_context()
        # Concurrent logins would all fail before the first failure could stop the others.
        self._login_lock = asyncio.Lock()
        self._login_at = -math.inf
        self.failed_logins = 0
        # When each current wait began that has nothing to do with its message.
        self._waiting_since: list[float] = []

    @property
    def is_slow(self) -> bool:
        """Whether a connection has waited SLOW_AFTER_S for its greeting and login, or for the reply to MAIL."""
        now = asyncio.get_running_loop().time()
        return any(now - since >= SLOW_AFTER_S for since in self._waiting_since)

    @property
    def login_pause_s(self) -> float:
        """The time until the next login is allowed."""
        return max(0.0, self._login_at - asyncio.get_running_loop().time())

    def pause_logins(self, pause_s: float) -> None:
        """Does not extend a pause that has already begun."""
        if not self.login_pause_s:
            self._login_at = asyncio.get_running_loop().time() + pause_s

    async def check(self, sender: str) -> None:
        """Does everything up to naming a recipient. Raises ServerUnusableError or LoginPausedError."""
        try:
            async with self._session(sender) as smtp:
                await self._start_message(smtp, sender, needs_utf8=not sender.isascii())
        except (aiosmtplib.SMTPException, OSError) as error:
            raise ServerUnusableError(*_explained(error)) from None

    async def send(self, message: OutgoingMail, is_still_ours: Callable[[], Awaitable[bool]] | None = None) -> None:
        """Raises SendError, LoginPausedError, RecipientRefusedError or AbandonedError.

        The steps before the content can take minutes, so `is_still_ours` is asked after them.
        """
        failure: type[SendError] = ServerUnusableError
        try:
            async with self._session(message.sender) as smtp:
                if not message.recipient.isascii() and not smtp.supports_extension("smtputf8"):
                    raise RecipientRefusedError("the address is not ASCII, and the server lacks SMTPUTF8")
                await self._start_message(smtp, message.sender, needs_utf8=not message.content.isascii())
                failure = SendError
                await smtp.rcpt(message.recipient, encoding="utf-8")
                await _start_content(smtp)
                if is_still_ours is not None and not await is_still_ours():
                    raise AbandonedError
                await _send_content(smtp, message.content)
        except (aiosmtplib.SMTPRecipientRefused, aiosmtplib.SMTPDataError) as error:
            raise _refusal(error) from None
        except (aiosmtplib.SMTPException, OSError) as error:
            if isinstance(error, aiosmtplib.SMTPSenderRefused) and is_rate_limit(error.message):
                # An unusable server is checked before each retry, and the checks would use up a low limit forever.
                raise _refusal(error) from None
            raise failure(*_explained(error)) from None

    @asynccontextmanager
    async def _session(self, sender: str) -> AsyncIterator[aiosmtplib.SMTP]:
        server = self._server
        smtp = aiosmtplib.SMTP(
            hostname=server.host,
            port=server.port,
            # The library's default is a reverse DNS lookup, which can hang and then delay the process's exit.
            local_hostname=sender.partition("@")[2],
            use_tls=server.security is Security.TLS,
            start_tls=None if server.security is Security.STARTTLS_IF_OFFERED else server.security is Security.STARTTLS,
            tls_context=self._tls,
            timeout=COMMAND_TIMEOUT_S,
        )
        try:
            with self._waiting():
                await smtp.connect()
                if smtp.is_ehlo_or_helo_needed:
                    await smtp.ehlo()
                if server.username:
                    await self._log_in(smtp)
            yield smtp
            # The server has accepted the message, whatever happens now.
            with suppress(aiosmtplib.SMTPException, OSError):
                await smtp.quit(timeout=_QUIT_TIMEOUT_S)
        finally:
            # A TLS connection that is only closed stays open until the server agrees, which may outlast the event loop.
            if smtp.transport is not None:
                cast("asyncio.WriteTransport", smtp.transport).abort()
            smtp.close()

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        since = asyncio.get_running_loop().time()
        self._waiting_since.append(since)
        try:
            yield
        finally:
            self._waiting_since.remove(since)

    async def _start_message(self, smtp: aiosmtplib.SMTP, sender: str, *, needs_utf8: bool) -> None:
        if needs_utf8 and not smtp.supports_extension("smtputf8"):
            cause = "the shop's address is not ASCII, and the mail server lacks SMTPUTF8"
            raise ServerUnusableError(cause, "Use another email address in the settings.")
        with self._waiting():
            await smtp.mail(sender, options=["SMTPUTF8"] if needs_utf8 else [], encoding="utf-8")

    async def _log_in(self, smtp: aiosmtplib.SMTP) -> None:
        """The library's own login would try a wrong password once with each mechanism."""
        async with self._login_lock:
            if self.login_pause_s:
                raise LoginPausedError
            for name in (name for name in _MECHANISMS if name in smtp.server_auth_methods):
                try:
                    await getattr(smtp, f"auth_{name.replace('-', '')}")(self._server.username, self._server.password)
                except BaseException as error:
                    if isinstance(error, aiosmtplib.SMTPAuthenticationError) and error.code == _UNKNOWN_MECHANISM:
                        continue
                    # The server may also count a login that it deferred, dropped or left without a reply.
                    self.failed_logins += 1
                    self.pause_logins(LOGIN_PAUSE_S)
                    raise
                return
        if self._server.security is Security.NONE and smtp.supports_extension("starttls"):
            cause = "the mail server offers no login without TLS"
            remedy = f"Remove tls=off, or the login if the server needs none. To do so, {_SET_URL}"
            raise ServerUnusableError(cause, remedy)
        raise ServerUnusableError("the mail server offers no login with a password", _OTHER_ACCOUNT)


def is_about_login(problem: str) -> bool:
    """Whether a `SendError.problem`, which may come from another process, says that the server refuses the login."""
    return _LOGIN_IS_REPEATED in problem or _OTHER_ACCOUNT in problem


async def _start_content(smtp: aiosmtplib.SMTP) -> None:
    """The library's own `data` has one timeout for this step and for the next."""
    reply = await smtp.execute_command(b"DATA", timeout=DATA_TIMEOUT_S)
    if reply.code != aiosmtplib.SMTPStatus.start_input:
        raise aiosmtplib.SMTPDataError(reply.code, reply.message)


async def _send_content(smtp: aiosmtplib.SMTP, content: bytes) -> None:
    if smtp.protocol is None:
        raise aiosmtplib.SMTPServerDisconnected("Connection lost")
    # A line with only a dot ends the content, so each leading dot is doubled (RFC 5321, 4.5.2).
    lines = [b"." + line if line.startswith(b".") else line for line in content.splitlines()]
    smtp.protocol.write(b"\r\n".join([*lines, b".", b""]))
    reply = await smtp.protocol.read_response(timeout=ACCEPT_TIMEOUT_S)
    if reply.code != aiosmtplib.SMTPStatus.completed:
        raise aiosmtplib.SMTPDataError(reply.code, reply.message)


def _refusal(error: aiosmtplib.SMTPResponseException) -> Exception:
    if refuses_passwords(error.message):
        return ServerUnusableError(*_explained(error))
    if is_rate_limit(error.message):
        return SendError(*_explained(error), Blame.SHOP)
    blames, reply = blame(error.code, error.message), _reply(error)
    # After the content, a bad address may also be the one in From or Reply-To.
    if blames is Blame.RECIPIENT and isinstance(error, aiosmtplib.SMTPRecipientRefused):
        return RecipientRefusedError(reply)
    if blames is Blame.SHOP:
        return SendError(f"the mail server refuses the shop's account or address ({reply})", _ASK_PROVIDER, blames)
    return SendError(f"the mail server refuses messages ({reply})", _ASK_PROVIDER, blames)


def _reply(error: aiosmtplib.SMTPResponseException) -> str:
    """Returns only the reply's codes, because its text often repeats an address."""
    status = STATUS.match(error.message)
    return f"{error.code} {status[0]}" if status else str(error.code)


def _explained_reply(error: aiosmtplib.SMTPResponseException) -> tuple[str, str]:
    if refuses_passwords(error.message):
        return f"your mail provider has switched off logins with a password ({_reply(error)})", _OTHER_ACCOUNT
    if is_rate_limit(error.message):
        cause = f"the mail server limits how much the shop may send ({_reply(error)})"
        return cause, "The shop keeps trying. If this happens often, ask your mail provider to raise the limit."
    match error:
        case aiosmtplib.SMTPAuthenticationError() if error.code < 500:
            cause = f"the mail server cannot check the login now ({_reply(error)})"
            return cause, f"{_LOGIN_IS_REPEATED} If this lasts, ask your mail provider."
        case aiosmtplib.SMTPAuthenticationError():
            cause = f"the mail server refused the user name or password in SMTP_URL ({_reply(error)})"
            return cause, f"{_LOGIN_IS_REPEATED} To correct them, {_SET_URL}"
        case aiosmtplib.SMTPSenderRefused() if error.code < 500:
            cause = f"the mail server accepts no messages from the shop for now ({_reply(error)})"
            return cause, "The shop keeps trying. If this lasts, give your mail provider this code and your address."
        case aiosmtplib.SMTPSenderRefused():
            cause = f"the mail server refused the shop's address as the sender, or wants a login ({_reply(error)})"
            return cause, f"Check that your account may send from the address in the settings. To change it, {_SET_URL}"
    return f"the mail server refused the connection ({_reply(error)})", _IF_IT_LASTS


def _certificate_remedy(error: ssl.SSLCertVerificationError) -> str:
    if error.verify_code in _UNKNOWN_ISSUER:
        return (
            f"If the server runs on the shop's own machine, add ?tls=off to its URL: {_SET_URL} "
            "Otherwise it needs a certificate from a public authority, or from one that SSL_CERT_FILE lists."
        )
    if error.verify_code in _WRONG_NAME:
        return f"Ask your mail provider for the server's name. If yours differs, {_SET_URL}"
    return "Check the date on the shop's machine. If it is right, ask your mail provider to replace the certificate."


def _explained(error: BaseException) -> tuple[str, str]:
    """Returns the cause and the remedy."""
    match error:
        case aiosmtplib.SMTPResponseException():
            return _explained_reply(error)
        case ssl.SSLCertVerificationError():
            cause = f"the mail server's certificate is not trusted ({error.verify_message.rstrip('.')})"
            return cause, _certificate_remedy(error)
        case ssl.SSLError():
            cause = "the TLS handshake with the mail server failed"
            return cause, f"Port 465 needs smtps://, and port 587 needs smtp://. To correct this, {_SET_URL}"
        case socket.gaierror():
            return "the host name in SMTP_URL was not found", _IF_IT_LASTS
        case TimeoutError():
            return "the mail server did not respond in time", _IF_IT_LASTS
        case aiosmtplib.SMTPConnectError() if error.__cause__:
            return _explained(error.__cause__)
        case ConnectionRefusedError():
            return "nothing listens at the mail server's host and port", _IF_IT_LASTS
        case OSError():
            return "the connection to the mail server failed or was closed", _IF_IT_LASTS
    # The library's remaining messages are constant, such as "SMTP STARTTLS extension not supported by server."
    return f"the mail server cannot be used ({str(error).rstrip('.')})", _IF_IT_LASTS
