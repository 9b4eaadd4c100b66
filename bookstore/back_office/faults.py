"""The checks whose faults Today shows, and about which `alerts` emails the owner."""

from bookstore.back_office.config import BackOfficeConfig
from bookstore.shop.checks import health, public_certificate
from bookstore.shop.checks.health import HealthProblem
from bookstore.shop.connection import Shop
from utils.cluster.topology import split_addresses
from utils.config import from_environment
from utils.etcd.config import OPEN_ETCD
from utils.settings.schema import ShopSettings
from utils.storage.postgres_stand_in import StandIn


def of_installation(config: BackOfficeConfig) -> list[HealthProblem]:
    """Returns the faults that can be found without any of the shop's services."""
    found = []
    if notice := from_environment(StandIn).notice():
        found.append(HealthProblem("records", notice, topic="no PostgreSQL"))
    if https := public_certificate.problem(config.tls_proxy, config.origin):
        found.append(HealthProblem("node", https))
    return found


def of_services(
    shop: Shop, config: BackOfficeConfig, settings: ShopSettings | None, *, fresh: bool = True
) -> list[HealthProblem]:
    """See `health.problems`."""
    found = health.problems(shop, _nodes(config), settings, fresh=fresh)
    if config.open_etcd == "on" and settings is not None and settings.is_live:
        found.append(HealthProblem("node", OPEN_ETCD))
    return found


def _nodes(config: BackOfficeConfig) -> health.Nodes:
    return health.Nodes(
        database=config.db_nodes,
        queue=config.order_queue,
        executors=config.order_executor,
        payment=split_addresses(config.payment_service),
        verification=split_addresses(config.transaction_verification),
        fraud_detection=split_addresses(config.fraud_detection),
        suggestions=split_addresses(config.suggestions),
    )
