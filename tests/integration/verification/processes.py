"""Starts a service as a separate process, and checks its health."""

import asyncio
import os
import sys
from pathlib import Path

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc

REPOSITORY = Path(__file__).resolve().parents[3]


async def start_process(service: str, log: Path | None, **environment: str) -> asyncio.subprocess.Process:
    with log.open("wb") if log else open(os.devnull, "wb") as stderr:  # noqa: ASYNC230, PTH123
        return await asyncio.create_subprocess_exec(
            sys.executable, "-m", service,
            cwd=REPOSITORY, stderr=stderr, env={"PATH": os.environ["PATH"], **environment},
        )  # fmt: skip


async def is_serving(address: str) -> bool:
    async with asyncio.timeout(20), grpc.aio.insecure_channel(address) as channel:
        stub = health_pb2_grpc.HealthStub(channel)
        response = await stub.Check(health_pb2.HealthCheckRequest(), wait_for_ready=True)
        return bool(response.status == health_pb2.HealthCheckResponse.SERVING)
