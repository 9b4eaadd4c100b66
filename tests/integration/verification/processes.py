"""Starts a service as a separate process, and checks its health."""

import asyncio
import os
from pathlib import Path

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc

from tests.support.processes import Process, start_module


async def start_process(service: str, log: Path | None, **environment: str) -> Process:
    """The service inherits only PATH from this process."""
    return await start_module(service, {"PATH": os.environ["PATH"], **environment}, log=log)


async def is_serving(address: str) -> bool:
    async with asyncio.timeout(20), grpc.aio.insecure_channel(address) as channel:
        stub = health_pb2_grpc.HealthStub(channel)
        response = await stub.Check(health_pb2.HealthCheckRequest(), wait_for_ready=True)
        return bool(response.status == health_pb2.HealthCheckResponse.SERVING)
