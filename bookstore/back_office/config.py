from dataclasses import dataclass
from pathlib import Path
from typing import Final

from utils.api.origins import check_origin
from utils.api.proxies import check_trusted_proxies
from utils.api.web_page import HOST
from utils.config import ConfigError, variable

# Every route starts with this path, so that a proxy can serve the back office on the storefront's domain.
PREFIX: Final = "/office"
DEFAULT_PORT: Final = 8083
# The largest request that is accepted without a login.
LOGIN_BYTES_MAX: Final = 16_000


@dataclass(frozen=True, kw_only=True)
class SiteConfig:
    """Where the back office and its state are. With a file, this is all that `bookstore back-office link` needs."""

    data_dir: str = variable("DATA_DIR")
    port: int = variable("PORT", default=DEFAULT_PORT, minimum=1, maximum=65535)
    # The origin at which the owner's browser reaches the back office. Other hosts are refused, except for loopback.
    url: str = variable("BACK_OFFICE_URL", default="")
    # Where the login is stored. Several replicas need "database".
    state: str = variable("BACK_OFFICE_STATE", default="file", choices=("file", "database"))

    def __post_init__(self) -> None:
        check_origin("BACK_OFFICE_URL", self.url)

    @property
    def origin(self) -> str:
        return self.url.rstrip("/").lower() or f"http://localhost:{self.port}"

    @property
    def home(self) -> str:
        return f"{self.origin}{PREFIX}/"

    @property
    def directory(self) -> Path:
        return Path(self.data_dir)


@dataclass(frozen=True, kw_only=True)
class BackOfficeConfig(SiteConfig):
    """The variables that the orchestrator also has must have the same values as there."""

    order_id_key: str = variable("ORDER_ID_KEY", secret=True)
    delivery_key: str = variable("DELIVERY_KEY", default="", secret=True)
    smtp_url: str = variable("SMTP_URL", default="", secret=True)
    db_nodes: tuple[str, ...] = variable("DB_NODES")
    order_queue: tuple[str, ...] = variable("ORDER_QUEUE")
    order_executor: tuple[str, ...] = variable("ORDER_EXECUTOR", default=())
    payment_service: str = variable("PAYMENT_SERVICE", default="")
    suggestions: str = variable("SUGGESTIONS", default="")
    transaction_verification: str = variable("TRANSACTION_VERIFICATION", default="")
    fraud_detection: str = variable("FRAUD_DETECTION", default="")
    node_id: str = variable("NODE_ID", default="back_office")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    shop_url: str = variable("SHOP_URL", default="")
    trusted_proxies: tuple[str, ...] = variable("TRUSTED_PROXIES", default=())
    # The host:port of the HTTPS proxy whose certificate for BACK_OFFICE_URL is checked.
    tls_proxy: str = variable("TLS_PROXY", default="")
    # The folder in which the `orders` commands save packing slips. Erasing a customer deletes them.
    packing_dir: str = variable("PACKING_DIR", default="")
    # The launcher sets this if a node calls etcd without a client certificate. That is a fault in a live shop.
    open_etcd: str = variable("OPEN_ETCD", default="off", choices=("on", "off"))

    def __post_init__(self) -> None:
        """Raises ConfigError."""
        super().__post_init__()
        check_origin("SHOP_URL", self.shop_url)
        if self.tls_proxy:
            found = HOST.fullmatch(self.tls_proxy)
            if not found or not found[2] or not 0 < int(found[2][1:]) < 2**16:
                raise ConfigError("TLS_PROXY must be a host and a port, such as caddy:443")
            if not self.origin.startswith("https://"):
                raise ConfigError("TLS_PROXY needs a BACK_OFFICE_URL that starts with https://")
        check_trusted_proxies(self.trusted_proxies)


def password_link(home: str, token: str) -> str:
    return f"{home}password/{token}"
