"""The connections to one member of etcd."""

import grpc

from utils.etcd.errors import EtcdUnavailableError
from utils.pb import etcd_pb2_grpc
from utils.rpc.transport import CHANNEL_OPTIONS, CLEAR_TEXT, DeferredTls, open_channel, own_credentials
from utils.runtime.tasks import Tasks


class EtcdMember:
    """`bulk_kv` has a connection of its own, so that no other call waits behind a large message."""

    def __init__(self, address: str, credentials: grpc.ChannelCredentials | None, *, grace_s: float) -> None:
        """`grace_s` is the time that in-flight calls get on a connection with an outdated certificate."""
        self.address = address
        self._given = credentials
        own = own_credentials()
        # The launcher does not run etcd, so etcd does not switch to TLS when the shop goes live.
        self._own = CLEAR_TEXT if isinstance(own, DeferredTls) else own
        self._grace_s = grace_s
        self._closing = Tasks()
        self._open()

    def check(self) -> None:
        """Reconnects if this process's certificate was renewed. Raises EtcdUnavailableError if it is unusable."""
        if self._given is not None:
            return
        if self._version is not self._own.version:
            # Watches are cancelled, and then restarted.
            for channel in (self._channel, self._bulk_channel):
                self._closing.start(channel.close(self._grace_s))
            self._open()
        if expired := self._own.expiry_error():
            raise EtcdUnavailableError(expired)

    def reconnect_bulk(self) -> None:
        """Replaces the bulk connection, which may be dead or still full of abandoned data. Its calls fail."""
        self._closing.start(self._bulk_channel.close())
        self._open_bulk()

    async def close(self) -> None:
        await self._channel.close()
        await self._bulk_channel.close()
        await self._closing.wait()

    def _open(self) -> None:
        self._version = self._own.version
        self._channel = self._new_channel()
        self.kv = etcd_pb2_grpc.KVStub(self._channel)
        self.lease = etcd_pb2_grpc.LeaseStub(self._channel)
        self.watch = etcd_pb2_grpc.WatchStub(self._channel)
        self._open_bulk()

    def _open_bulk(self) -> None:
        self._bulk_channel = self._new_channel()
        self.bulk_kv = etcd_pb2_grpc.KVStub(self._bulk_channel)

    def _new_channel(self) -> grpc.aio.Channel:
        if self._given is None:
            return open_channel(self.address, self._own)
        return grpc.aio.secure_channel(self.address, self._given, options=CHANNEL_OPTIONS)
