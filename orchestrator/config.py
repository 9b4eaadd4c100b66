import re
from dataclasses import dataclass

from utils.api.origins import check_origin
from utils.api.proxies import check_trusted_proxies
from utils.cluster.topology import split_addresses
from utils.config import ConfigError, variable
from utils.generative_ai.config import LiveShopAiConfig
from utils.rpc.replicas import DNS_PREFIX

# ORDER_ID_KEY must be hard to guess, because anyone who knows it can compute order ids and fingerprints.
ORDER_ID_KEY_LENGTH_MIN = 16


@dataclass(frozen=True, kw_only=True)
class VerificationConfig(LiveShopAiConfig):
    """The part of the orchestrator's settings that `bookstore ai check` reads too."""

    # The timeout for one attempt to verify an order.
    verification_timeout_s: float = variable("VERIFICATION_TIMEOUT_S", default=5.0, minimum=0.1, maximum=60)


@dataclass(frozen=True, kw_only=True)
class OrchestratorConfig(VerificationConfig):
    order_id_key: str = variable("ORDER_ID_KEY", secret=True)  # The key from which order ids are derived.
    # The keys that encrypt customers' names and addresses, separated by whitespace. New data is encrypted with the
    # first key. If this setting is empty, ORDER_ID_KEY is used.
    delivery_key: str = variable("DELIVERY_KEY", default="", secret=True)
    # The mail server, with its login. With "off", the shop sends no email. If this setting is empty, a live shop's
    # email waits in the outbox.
    smtp_url: str = variable("SMTP_URL", default="", secret=True)
    # TRANSACTION_VERIFICATION, FRAUD_DETECTION and SUGGESTIONS list the host:port of every replica, separated by
    # commas. `dns:///name:port` means every address of that name.
    transaction_verification: str = variable("TRANSACTION_VERIFICATION")
    fraud_detection: str = variable("FRAUD_DETECTION")
    suggestions: str = variable("SUGGESTIONS")
    # PAYMENT_SERVICE, ORDER_QUEUE, ORDER_EXECUTOR and DB_NODES list the host:port of every node, separated by commas.
    payment_service: str = variable("PAYMENT_SERVICE")
    # The participants in two-phase commit, other than the database and the payment service.
    participants: dict[str, str] | None = variable("PARTICIPANTS", default=None)
    order_queue: tuple[str, ...] = variable("ORDER_QUEUE")
    order_executor: tuple[str, ...] = variable("ORDER_EXECUTOR")
    db_nodes: tuple[str, ...] = variable("DB_NODES")
    node_id: str = variable("NODE_ID", default="orchestrator")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    port: int = variable("PORT", default=5000, minimum=1, maximum=65535)
    # The origins of the pages that may call this service from a browser.
    cors_origins: tuple[str, ...] = variable("CORS_ORIGINS", default=("http://localhost:8080", "http://127.0.0.1:8080"))
    # The storefront's public address, for links. The default is the setting `url`, or else the request's host.
    shop_url: str = variable("SHOP_URL", default="")
    # The back office's public address, for the links in the owner's email. Empty if there is no back office.
    back_office_url: str = variable("BACK_OFFICE_URL", default="")
    # The addresses or networks of the reverse proxies whose X-Forwarded-For header names the client.
    trusted_proxies: tuple[str, ...] = variable("TRUSTED_PROXIES", default=())
    # The host name of the storefront's web servers, whose X-Forwarded-For header names the visitor. Without
    # LAUNCHER_TOKEN, the default is localhost.
    web_server: str = variable("WEB_SERVER", default="")
    # The secret by which `make up` lets its web server identify itself.
    launcher_token: str = variable("LAUNCHER_TOKEN", default="", secret=True)
    # The maximum number of requests in flight. Each one uses a thread. A quarter of this number, but at least 64, is
    # how many orders may be in progress before new checkouts wait.
    http_threads: int = variable("HTTP_THREADS", default=256, minimum=4, maximum=1024)
    # The maximum number of requests in flight from one client IP address.
    http_threads_per_address: int = variable("HTTP_THREADS_PER_ADDRESS", default=128, minimum=1, maximum=1024)
    # The process may open this many files for its clients' connections, and 256 more. Further connections wait. A
    # connection that sends nothing for 10 s is closed.
    http_connections: int = variable("HTTP_CONNECTIONS", default=4096, minimum=16, maximum=65536)
    # The time to send a request's body. It must be shorter than the drain timeout at shutdown (DRAIN_S).
    body_timeout_s: float = variable("BODY_TIMEOUT_S", default=5.0, minimum=0.1, maximum=6)
    # The connection is closed if the client stops reading the response for this long.
    response_timeout_s: float = variable("ANSWER_TIMEOUT_S", default=30.0, minimum=1, maximum=600)
    # How long POST /checkout waits until the order is approved or rejected, before it responds with 504.
    checkout_wait_s: float = variable("CHECKOUT_WAIT_S", default=25.0, minimum=0.1, maximum=120)

    @property
    def web_servers(self) -> tuple[str, ...]:
        """The hosts that may name a visitor without LAUNCHER_TOKEN."""
        if self.launcher_token:
            return (self.web_server,) if self.web_server else ()
        # If both servers listen on one address of this machine, the web server also connects from that address.
        return (self.web_server or "localhost", self.bind_host)

    def __post_init__(self) -> None:
        """Raises ConfigError."""
        if len(self.order_id_key) < ORDER_ID_KEY_LENGTH_MIN:
            raise ConfigError(f"ORDER_ID_KEY must have at least {ORDER_ID_KEY_LENGTH_MIN} characters")
        check_origin("SHOP_URL", self.shop_url)
        check_origin("BACK_OFFICE_URL", self.back_office_url)
        check_trusted_proxies(self.trusted_proxies)
        for name, addresses in (
            ("ORDER_QUEUE", self.order_queue),
            ("ORDER_EXECUTOR", self.order_executor),
            ("DB_NODES", self.db_nodes),
            ("TRANSACTION_VERIFICATION", split_addresses(self.transaction_verification)),
            ("FRAUD_DETECTION", split_addresses(self.fraud_detection)),
            ("SUGGESTIONS", split_addresses(self.suggestions)),
            ("PAYMENT_SERVICE", split_addresses(self.payment_service)),
        ):
            if not addresses:
                raise ConfigError(f"{name} names no address")
            for address in addresses:
                if address.startswith(DNS_PREFIX) and not re.fullmatch(rf"{DNS_PREFIX}[\w.-]+:\d{{1,5}}", address):
                    raise ConfigError(f"{name} must have the form {DNS_PREFIX}name:port, not {address!r}")
