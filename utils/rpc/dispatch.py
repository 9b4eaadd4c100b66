"""Runs a servicer's method with a deadline, and converts every exception to a ServiceError."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

import grpc
from google.rpc import status_pb2

from utils.identity.spiffe import Identity
from utils.observe import metrics
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.errors import DeadlineExceeded, Internal, ServiceError, Unimplemented, from_status

log = get_logger()

# The `context` argument of a streaming method, which gRPC calls itself.
GrpcContext = grpc.aio.ServicerContext[object, object]


class CallContext:
    """The `context` argument of a servicer's method.

    `abort`, `set_code` and `set_details` are here only because two kinds of gRPC code call them: the health servicer,
    and the generated default methods that report UNIMPLEMENTED.
    """

    def __init__(self, deadline: float, caller: Identity | None = None) -> None:
        """`deadline` is in event loop time. `caller` is None without TLS."""
        self._deadline = deadline
        self.caller = caller
        self.code: grpc.StatusCode | None = None

    def time_remaining(self) -> float:
        """Returns the seconds left until the call's deadline."""
        return max(0.0, self._deadline - asyncio.get_running_loop().time())

    async def abort(self, code: grpc.StatusCode, details: str = "") -> NoReturn:
        number, name = code.value
        raise from_status(status_pb2.Status(code=number, message=details or name))

    def set_code(self, code: grpc.StatusCode) -> None:
        self.code = code

    def set_details(self, details: str) -> None:
        """Does nothing, because `run_unary` writes the error message itself."""


async def run_unary(
    method: str,
    behaviour: Callable[[Any, Any], Awaitable[Any]],
    request: Any,
    timeout_s: float,
    caller: Identity | None = None,
) -> Any:
    """Returns the method's response. Any exception from the method is raised as a ServiceError."""
    count(f"rpc.server.{method}")
    loop = asyncio.get_running_loop()
    began_at = loop.time()
    context = CallContext(began_at + timeout_s, caller)
    try:
        async with asyncio.timeout_at(began_at + timeout_s) as scope:
            return await behaviour(request, context)
    except ServiceError:
        raise
    except Exception as error:
        if isinstance(error, TimeoutError) and scope.expired():
            raise DeadlineExceeded(f"{method} did not finish within {timeout_s:.3f} s") from None
        if isinstance(error, NotImplementedError) and context.code is grpc.StatusCode.UNIMPLEMENTED:
            raise Unimplemented(f"{method} is not served here") from None
        log.exception("a call failed", method=method)
        raise Internal(f"{method} failed; see the service's log", reported="true") from None
    finally:
        if metrics.is_on():
            failure = sys.exception()
            status = failure.code.upper() if isinstance(failure, ServiceError) else "CANCELLED" if failure else "OK"
            labels = {"rpc.method": method.lstrip("/"), "rpc.status_code": status}
            metrics.record("rpc.server.call.duration", loop.time() - began_at, labels)
