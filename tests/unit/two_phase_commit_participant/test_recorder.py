"""Both sides of an inquiry record the same messages, so that the lab can pair them."""

import asyncio
import contextlib
import json
from pathlib import Path
from typing import Any
from unittest import mock

from order_executor.servicer import ExecutorServicer
from tests.support.two_phase_commit.builders import attempt
from tests.unit.two_phase_commit_participant.in_doubt import InDoubtParticipant
from utils.observe import recording
from utils.pb.two_phase_commit_pb2_grpc import add_CoordinatorServiceServicer_to_server
from utils.rpc.cluster import ClusterChannel
from utils.rpc.server import RpcServer
from utils.two_phase_commit.io.inquiry import InDoubtInquiry
from utils.two_phase_commit.messages import Resolution, ResolutionKind


async def test_an_inquiry_is_recorded_with_the_participant_that_asks(tmp_path: Path) -> None:
    file = tmp_path / "events.jsonl"
    file.touch()
    executor = mock.Mock(resolve=lambda asked: Resolution(asked, ResolutionKind.ABORTED))
    participant: Any = InDoubtParticipant(attempt())
    async with contextlib.AsyncExitStack() as stack:
        recording.start(str(file), "")
        stack.callback(recording.start, "", "")
        server = RpcServer("127.0.0.1:0", node_id="order_executor_1")
        add_CoordinatorServiceServicer_to_server(ExecutorServicer(mock.Mock(), executor, mock.Mock()), server)
        await server.start()
        stack.push_async_callback(server.stop, grace_s=0)
        channel = await stack.enter_async_context(contextlib.aclosing(ClusterChannel([f"127.0.0.1:{server.port}"])))
        asking = asyncio.create_task(InDoubtInquiry(channel, participant, in_doubt_s=0.01, name="payment").run())
        stack.callback(asking.cancel)
        await participant.progress.wait()
    asked = attempt().log_fields | {"participant": "payment"}
    events = [json.loads(line) for line in file.read_text().splitlines()]
    assert [(event["kind"], event.get("message") or event["what"], event["fields"]) for event in events] == [
        ("sent", "Resolve", asked),
        ("received", "Resolve", asked),
        ("sent", "Resolution", asked | {"resolution": "aborted"}),
        ("received", "Resolution", asked | {"resolution": "aborted"}),
        ("happened", "resolved", asked | {"commit": False}),
    ]
