"""Hands one message to the mail server, and tells a recipient's refusal from every other failure."""

import asyncio
import re
import socket
import ssl
from contextlib import suppress
from typing import Final

import aiosmtplib

from orchestrator.mail.message import Message
from orchestrator.mail.smtp_url import Security, SmtpServer

# A whole attempt must end before the queue hands the message out again, which it does after 60 s.
SEND_TIMEOUT_S: Final = 45.0
_QUIT_TIMEOUT_S: Final = 1.0
# An enhanced status code (RFC 3463).
_STATUS: Final = re.compile(r"[245]\.\d{1,3}\.\d{1,3}(?!\S)")
# The statuses that blame the recipient's address or mailbox. 5.1.7 and 5.1.8 blame the sender's address.
_RECIPIENT_STATUS: Final = re.compile(r"5\.(1\.([0-46]|10)|2\.[01]|6\.7)")
_ABOUT_THE_SHOP: Final = re.compile(r"relay|sender|auth|log ?in|spam|block|limit|quota", re.IGNORECASE)


class SendError(Exception):
    """The message should be sent again. The text has no address or secret, so it can be logged."""

    def __init__(self, cause: str, *, is_refusal: bool = False) -> None:
        """`is_refusal` means that the server works, but has refused this message or its recipient for now."""
        super().__init__(cause)
        self.is_refusal = is_refusal


class ServerUnusableError(SendError):
    """The failure has nothing to do with this message, so the next one would meet it too."""


class RecipientRefusedError(Exception):
    """The server will never accept this recipient. The text can be logged."""


class SmtpClient:
    """Opens one connection for each message, so no failure can affect a second message."""

    def __init__(self, server: SmtpServer) -> None:
        self._server = server
        # The default context verifies the host name, and reads SSL_CERT_FILE.
        self._tls = ssl.create_default_context()

    async def send(self, message: Message) -> None:
        """Raises SendError or RecipientRefusedError."""
        server = self._server
        smtp = aiosmtplib.SMTP(
            hostname=server.host,
            port=server.port,
            username=server.username or None,
            password=server.password or None,
            # The library's default is a reverse DNS lookup, which can hang and then delay the process's exit.
            local_hostname=message.sender.partition("@")[2],
            use_tls=server.security is Security.TLS,
            start_tls=None if server.security is Security.STARTTLS_IF_OFFERED else server.security is Security.STARTTLS,
            tls_context=self._tls,
        )
        failure: type[SendError] = ServerUnusableError
        try:
            async with asyncio.timeout(SEND_TIMEOUT_S):
                await smtp.connect()
                await _address(smtp, message)
                failure = SendError
                await smtp.rcpt(message.recipient, encoding="utf-8")
                await smtp.data(message.content)
            # The server has accepted the message, whatever happens now.
            with suppress(aiosmtplib.SMTPException, OSError):
                await smtp.quit(timeout=_QUIT_TIMEOUT_S)
        except aiosmtplib.SMTPRecipientRefused as error:
            if _blames_recipient(error.code, error.message.replace(message.recipient, "")):
                raise RecipientRefusedError(_reply(error)) from None
            cause = f"the server does not accept mail for the recipient now ({_reply(error)})"
            raise SendError(cause, is_refusal=True) from None
        except aiosmtplib.SMTPDataError as error:
            raise SendError(_cause(error), is_refusal=True) from None
        except (aiosmtplib.SMTPException, OSError) as error:
            raise failure(_cause(error)) from None
        finally:
            smtp.close()


async def _address(smtp: aiosmtplib.SMTP, message: Message) -> None:
    """Starts the mail transaction."""
    if smtp.is_ehlo_or_helo_needed:
        await smtp.ehlo()
    needs_utf8 = not message.content.isascii()
    if needs_utf8 and not smtp.supports_extension("smtputf8"):
        if message.recipient.isascii():
            raise ServerUnusableError("the shop's address is not ASCII, and the server lacks SMTPUTF8")
        raise RecipientRefusedError("the address is not ASCII, and the server lacks SMTPUTF8")
    await smtp.mail(message.sender, options=["SMTPUTF8"] if needs_utf8 else [], encoding="utf-8")


def _blames_recipient(code: int, text: str) -> bool:
    """Many servers report a missing login or a refused sender only in their reply to the recipient."""
    status = _STATUS.match(text)
    if status and status[0] not in ("5.0.0", "5.1.0"):
        return code >= 500 and bool(_RECIPIENT_STATUS.fullmatch(status[0]))
    return code in (501, 550, 551, 553, 556) and not _ABOUT_THE_SHOP.search(text)


def _reply(error: aiosmtplib.SMTPResponseException) -> str:
    """Returns only the reply's codes, because its text often repeats an address."""
    status = _STATUS.match(error.message)
    return f"{error.code} {status[0]}" if status else str(error.code)


def _cause(error: BaseException) -> str:
    match error:
        case aiosmtplib.SMTPAuthenticationError():
            return f"the server refused the user name or password in SMTP_URL ({_reply(error)})"
        case aiosmtplib.SMTPSenderRefused():
            return f"the server refused the shop's address as the sender, or wants a login ({_reply(error)})"
        case aiosmtplib.SMTPDataError():
            return f"the server refused the message ({_reply(error)})"
        case aiosmtplib.SMTPResponseException():
            return f"the server refused the connection ({_reply(error)})"
        case ssl.SSLCertVerificationError():
            return f"the server's certificate is not trusted: {error.verify_message}"
        case ssl.SSLError():
            return "the TLS handshake failed: port 465 needs smtps://, and port 587 needs smtp://"
        case socket.gaierror():
            return "the host name in SMTP_URL was not found"
        case TimeoutError():
            return "the server did not respond in time"
        case aiosmtplib.SMTPConnectError() if error.__cause__:
            return _cause(error.__cause__)
        case ConnectionRefusedError():
            return "nothing listens at the host and port in SMTP_URL"
        case OSError():
            return "the connection failed or was closed"
    # The library's remaining messages are constant, such as "SMTP STARTTLS extension not supported by server."
    return str(error)
