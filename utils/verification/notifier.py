"""Notifies the other verification services of local events, and retries until each notification is delivered.

An event is sent only to the services that wait for it; a stop is sent to both peers. Each notification carries the
sender's latest clock, so it supersedes the earlier ones.

No order waits for an acknowledgement, which only ends the retries. So the sender lets the peer delay it, and one
message acknowledges many calls.

| the peer | the sender |
|---|---|
| has no room for a run, or refuses a notification | learns that immediately, because only empty responses wait |
| is slow or hangs | repeats a call that has had ATTEMPT_TIMEOUT_S beyond the delay, until the run has ended |
| stops | gets the delayed acknowledgements first |
| crashes and restarts | repeats the unacknowledged notifications of unfinished runs, which is harmless |
| gets a burst of calls | asks for a prompt acknowledgement, long before it would reach CALLS_MAX |
| runs release 2.0 | gets every acknowledgement immediately. That release asks for no delay either |
"""

import asyncio
from collections import OrderedDict
from collections.abc import Sequence
from functools import partial

from utils.observe import tracing
from utils.observe.logging import get_logger
from utils.pb import verification_pb2, verification_pb2_grpc
from utils.rpc.batching import Batcher
from utils.rpc.channel import Channel
from utils.rpc.containment import isolated
from utils.rpc.errors import DeadlineExceeded, ResourceExhausted, ServiceError, Unavailable
from utils.rpc.stream import UNACKNOWLEDGED_MAX
from utils.runtime.delays import grown_s
from utils.runtime.retries import retry
from utils.runtime.tasks import Tasks
from utils.verification import wire
from utils.verification.events import SUGGESTIONS, Event, services_waiting_for
from utils.verification.runs import LocalRun

log = get_logger()

# This is shorter than a stream's PING_INTERVAL_S, so a delayed acknowledgement never looks like silence.
ACKNOWLEDGEMENT_DELAY_S = 0.25
# The limit on unacknowledged calls to one peer.
CALLS_MAX = 2 * UNACKNOWLEDGED_MAX
ATTEMPT_TIMEOUT_S = 1.0
SENDERS_MAX = 64
_SEND_AGAIN_S = 0.05
_TRANSIENT = (Unavailable, DeadlineExceeded, ResourceExhausted)


class Notifier:
    """Sends notifications to peers, with a separate `_Sender` for each peer address."""

    def __init__(self) -> None:
        self._senders: OrderedDict[str, _Sender] = OrderedDict()
        self._closing = Tasks()

    def notify_event(self, run: LocalRun, event: Event) -> None:
        for service in services_waiting_for(event):
            self._sender(run.peers[service]).submit(run)

    def notify_model(self, run: LocalRun) -> None:
        """Notifies the suggestions service that the run uses a generative model."""
        run.uses_model = True
        self._sender(run.peers[SUGGESTIONS]).submit(run)

    def notify_stop(self, run: LocalRun) -> None:
        """Notifies both peers that the run has failed at this service."""
        run.has_failed = True
        for address in run.peers.values():
            self._sender(address).submit(run)

    async def close(self) -> None:
        """Drops all undelivered notifications."""
        await asyncio.gather(self._closing.wait(), *(sender.close() for sender in self._senders.values()))
        self._senders.clear()

    def _sender(self, address: str) -> "_Sender":
        """Returns the sender for `address`. At the size limit, evicts the least recently used idle sender."""
        sender = self._senders.get(address)
        if sender is None:
            if len(self._senders) >= SENDERS_MAX:
                idle = next((address for address, sender in self._senders.items() if sender.idle), None)
                if idle is not None:
                    self._closing.start(self._senders.pop(idle).close())
            channel = Channel(address, acknowledgement_delay_s=ACKNOWLEDGEMENT_DELAY_S)
            sender = self._senders[address] = _Sender(channel)
        self._senders.move_to_end(address)
        return sender


class _Sender:
    """Sends notifications to one address, and retries each until it is delivered or obsolete."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._stub = verification_pb2_grpc.VerificationPeerStub(channel)
        # Earlier calls are nearly always in flight, so a batch must not be held back for them.
        self._batcher: Batcher[LocalRun, None] = Batcher(
            self._send, items_max=wire.NOTIFICATIONS_MAX, calls_max=CALLS_MAX, hold_s=0.0
        )

    @property
    def idle(self) -> bool:
        return self._batcher.idle

    def submit(self, run: LocalRun) -> None:
        # Notifications are not traced, because they would account for a third of an order's spans without adding any
        # information.
        with tracing.apart():
            self._batcher.submit(run)

    async def close(self) -> None:
        await self._batcher.close()
        await self._channel.close()

    async def _send(self, batch: Sequence[LocalRun]) -> Sequence[None]:
        again = await retry(partial(self._notify, batch), on=_TRANSIENT)
        if again:
            # These join a later batch, so that they do not hold up the runs that the peer has room for.
            await asyncio.sleep(_SEND_AGAIN_S)
            for run in again:
                self.submit(run)
        return [None] * len(batch)

    async def _notify(self, runs: Sequence[LocalRun]) -> Sequence[LocalRun]:
        """Returns the runs for which the peer has no room yet."""
        batch: list[LocalRun] = []
        request = verification_pb2.NotifyRequest()
        for run in dict.fromkeys(runs):
            with isolated(run.service):
                if _needs_notification(run):
                    request.notifications.append(wire.notification(run))
                    batch.append(run)
        if not batch:
            return []
        try:
            response = await self._stub.Notify(request, timeout=grown_s(ATTEMPT_TIMEOUT_S) + ACKNOWLEDGEMENT_DELAY_S)
        except _TRANSIENT:
            raise
        except ServiceError as error:
            log.warning("a peer rejected notifications", peer=self._channel.address, cause=error.message)
            return []
        for position, cause in response.refused.items():
            order_id = batch[position].run_id.order_id
            log.warning("a peer rejected a notification", peer=self._channel.address, order_id=order_id, cause=cause)
        return [batch[position] for position in response.send_again]


def _needs_notification(run: LocalRun) -> bool:
    """Returns False if the run was evicted, has timed out, or was stopped elsewhere.

    A peer that stops a run notifies the other services itself.
    """
    assert run.deadline is not None
    is_stopped_elsewhere = run.stopped.is_set() and not run.has_failed
    return not run.evicted and not is_stopped_elsewhere and asyncio.get_running_loop().time() < run.deadline
