"""Each step of SMTP has the time that RFC 5321 gives it. The real client talks to a slow server, in virtual time."""

import asyncio
import socket
from collections.abc import Callable

import pytest

from bookstore.shop.extensions.orchestrator.mail.message import OutgoingMail
from bookstore.shop.extensions.orchestrator.mail.smtp import SendError, SmtpClient
from tests.support.virtual_time import VirtualTimeLoop
from utils.api.smtp_url import parse_smtp_url
from utils.runtime.tasks import background

LIMITS_S = {"greeting": 300, "EHLO": 300, "AUTH": 300, "MAIL": 300, "RCPT": 300, "DATA": 120, "content": 180 + 600}
REPLIES = {
    "greeting": "220 mail.example",
    "EHLO": "250-mail.example\r\n250 AUTH PLAIN",
    "AUTH": "235 OK",
    "DATA": "354 Go on",
}


async def serve(connection: socket.socket, delays_s: dict[str, int]) -> None:
    reader, writer = await asyncio.open_connection(sock=connection)
    step = "greeting"
    try:
        while step:
            await asyncio.sleep(delays_s.get(step, 0))
            writer.write(f"{REPLIES.get(step, '250 OK')}\r\n".encode())
            if step == "DATA":
                await reader.readuntil(b"\r\n.\r\n")
                step = "content"
            else:
                step = (await reader.readline())[:4].decode()
    finally:
        writer.close()


async def send(delays_s: dict[str, int]) -> None:
    # Virtual time would not wait for TCP, but a socket pair delivers immediately.
    ours, theirs = socket.socketpair()
    loop = asyncio.get_running_loop()
    connect = loop.create_connection

    def connect_to_pair(protocol: Callable[[], asyncio.Protocol], *_: object, **options: object):
        return connect(protocol, sock=options.get("sock", ours))

    loop.create_connection = connect_to_pair
    client = SmtpClient(parse_smtp_url("smtp://shop:secret@mail.example?tls=off"))
    async with background(serve(theirs, delays_s)):
        await client.send(OutgoingMail("shop@moor.example", "ann@example.org", b"Hello\r\n"))


def test_a_message_is_sent_although_every_step_takes_nearly_all_its_time() -> None:
    delays_s = {step: limit_s - 1 for step, limit_s in LIMITS_S.items()}
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        runner.run(send(delays_s))
        assert runner.get_loop().time() == pytest.approx(sum(delays_s.values()))


@pytest.mark.parametrize("step", LIMITS_S)
def test_the_client_gives_up_when_the_time_of_a_step_is_over(step: str) -> None:
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        with pytest.raises(SendError, match="did not respond in time"):
            runner.run(send({step: 86_400}))
        assert runner.get_loop().time() == pytest.approx(LIMITS_S[step])
