"""The orchestrator and the three verification services in one process. They call each other over real gRPC."""

import asyncio
import time
from collections.abc import Collection
from datetime import date

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.detector import Detector
from fraud_detection.fingerprint import Fingerprints
from fraud_detection.servicer import FraudDetectionServicer
from orchestrator.composition import compose
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline
from suggestions.book_store import BookStore
from suggestions.listings import Candidate, Listings, listing_of
from suggestions.recommender import Recommender
from suggestions.servicer import SuggestionsServicer
from tests.support.orchestrator.cluster import Cluster
from tests.support.waiting import eventually
from transaction_verification.servicer import TransactionVerificationServicer
from utils.catalogue import load_catalogue
from utils.config import from_environment
from utils.pb.servicers import add_servicers
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.server import RpcServer
from utils.verification.events import FRAUD_DETECTION, SERVICES, SUGGESTIONS, TRANSACTION_VERIFICATION
from utils.verification.peer import VerificationPeer

SECRET = "a secret of some length"


class _Store(BookStore):
    """Stands in for PostgreSQL, and finds the same books for every basket."""

    def __init__(self) -> None:
        pass

    async def nearest_to_taste(self, basket: Collection[str], bought: Collection[str], limit: int, **_):
        return [Candidate(listing_of(book), 1 - rank / 100) for rank, book in enumerate(load_catalogue()[30:40])]

    async def bought(self, customer_hash: str, *, timeout_s: float) -> frozenset[str]:
        return frozenset()


class _VerificationServices:
    """Use it on one event loop."""

    def __init__(self) -> None:
        self._peers = {service: VerificationPeer(service) for service in SERVICES}
        self._servers = {service: RpcServer("127.0.0.1:0", node_id=service) for service in SERVICES}
        self._listings = Listings(load_catalogue())
        self._config = FraudDetectionConfig()
        self._fraud = FraudDetectionServicer(self._peers[FRAUD_DETECTION], self._config, None, time.monotonic)
        self._suggestions = SuggestionsServicer(self._peers[SUGGESTIONS], None)
        self.variables = {service.upper(): f"127.0.0.1:{server.port}" for service, server in self._servers.items()}

    async def start(self) -> None:
        self.forget_orders()
        transactions = TransactionVerificationServicer(self._peers[TRANSACTION_VERIFICATION], date.today)
        servicers = {
            TRANSACTION_VERIFICATION: transactions,
            FRAUD_DETECTION: self._fraud,
            SUGGESTIONS: self._suggestions,
        }
        for service, server in self._servers.items():
            add_servicers(server, self._peers[service], servicers[service])
            await server.start()
            await server.set_serving(True)

    def forget_orders(self) -> None:
        self._fraud._detector = Detector(self._config, Fingerprints(SECRET))
        self._suggestions._recommender = Recommender(_Store(), self._listings, frozenset)

    async def close(self) -> None:
        await asyncio.gather(*(peer.close() for peer in self._peers.values()))
        await asyncio.gather(*(server.stop(0) for server in self._servers.values()))


class World:
    """The queue and the database are those of `cluster`."""

    def __init__(self, cluster: Cluster) -> None:
        self._runtime = BlockingRuntime()
        self._services = self._runtime.open(_VerificationServices)
        self._runtime.run(self._services.start())
        variables = dict.fromkeys(("PAYMENT_SERVICE", "ORDER_QUEUE", "ORDER_EXECUTOR", "DB_NODES"), cluster.address)
        variables |= self._services.variables | {"ORDER_ID_KEY": SECRET}
        self._shutdown = ShutdownDeadline()
        self.app, self._clients, _ = compose(from_environment(OrchestratorConfig, variables), self._shutdown)
        self.groups = self.app.view_functions["bookstore.checkout_and_wait"].__self__.checkout._groups
        eventually(lambda: self.app.test_client().get("/shop").status_code == 200, "the settings are known")

    def forget_orders(self) -> None:
        """Empties the services' counts and caches, as a restart would, which takes much longer."""
        self._services.forget_orders()

    def close(self) -> None:
        self._shutdown.set(0)
        self._clients.close()
        self._runtime.close()
