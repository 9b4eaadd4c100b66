"""Settings of an order_queue node."""

from dataclasses import dataclass

from order_queue.memory import DEFAULT_MIB
from utils.cluster.engines import ENGINES, RAFT
from utils.config import variable
from utils.etcd.config import EtcdConfig


@dataclass(frozen=True, kw_only=True)
class QueueConfig(EtcdConfig):
    cluster_id: str = variable("CLUSTER_ID", default="order_queue")
    engine: str = variable("QUEUE", default=RAFT, choices=ENGINES)  # The consensus engine of the queue's log.
    # Completed orders are stored in this PostgreSQL database. Without a database, new orders are refused once
    # QUEUE_UNRECORDED_MAX is reached.
    database_url: str = variable("DATABASE_URL", default="", secret=True)
    # The launcher sets this folder, with which a new demonstration can run before it has PostgreSQL.
    postgres_stand_in: str = variable("POSTGRES_STAND_IN", default="")
    # The launcher sets this if a node calls etcd without a client certificate. The shop then cannot go live.
    open_etcd: str = variable("OPEN_ETCD", default="off", choices=("on", "off"))
    # The queue compares its data with these clusters (docs/operate/runbook.md).
    db_nodes: tuple[str, ...] = variable("DB_NODES", default=())
    order_executor: tuple[str, ...] = variable("ORDER_EXECUTOR", default=())
    # With this many pending orders, new ones get 503.
    pending_max: int = variable("QUEUE_WAITING_MAX", default=10_000, minimum=1)
    # At most this many completed orders may wait for PostgreSQL. The default covers a half-hour outage at 60 orders/s.
    unrecorded_max: int = variable("QUEUE_UNRECORDED_MAX", default=100_000, minimum=1)
    # How long the recorder collects completed orders before it writes them as one batch.
    record_interval_ms: int = variable("QUEUE_RECORD_INTERVAL_MS", default=500, minimum=1, maximum=60_000)
    # How long a completed order stays in memory, so that a retry with the same Idempotency-Key can be answered from
    # there. Later retries are answered from PostgreSQL.
    keys_remembered_s: float = variable("IDEMPOTENCY_WINDOW_S", default=86_400.0, minimum=1, maximum=31_536_000)
    # Above this many completed orders in memory, the oldest that PostgreSQL has are evicted.
    remembered_max: int = variable("QUEUE_REMEMBERED_MAX", default=50_000, minimum=1)
    # Ageing prevents starvation of small orders. Each time the log grows by this many entries, a waiting order is
    # ranked as if it contained one more book. The value 0 disables ageing, so larger orders always come first.
    ageing: int = variable("QUEUE_AGEING", default=0, minimum=0, maximum=1_000_000)
    # An order's personal data is erased this many days after the order was completed or, if it was shipped, after
    # shipping. The value 0 disables automatic erasure.
    personal_data_days: float = variable("PERSONAL_DATA_DAYS", default=0.0, minimum=0, maximum=36_500)
    # The pause between two reads of an open payment page. It is also the longest backoff for a bill's step.
    bill_read_interval_s: float = variable("BILL_READ_INTERVAL_S", default=30.0, minimum=0.05, maximum=3_600)
    # The longest backoff before the recorder retries PostgreSQL.
    record_backoff_ms_max: int = variable("QUEUE_RECORD_BACKOFF_MS_MAX", default=10_000, minimum=1, maximum=600_000)
    # The memory of a node's container. The queue refuses new orders before its peak would pass two thirds of this.
    memory_mib: int = variable("QUEUE_MEMORY_MIB", default=DEFAULT_MIB, minimum=384)
    # Encrypts reasons, tracking links and discount codes. Of several keys, separated by spaces, the first encrypts and
    # all decrypt. The default is derived from ORDER_ID_KEY. Without either, these texts are stored unencrypted.
    text_key: str = variable("TEXT_KEY", default="", secret=True, file_may_be_missing=True)
    # With the orchestrator's key, the queue also decrypts the texts that release 1.1 stored.
    order_id_key: str = variable("ORDER_ID_KEY", default="", secret=True, file_may_be_missing=True)
    # The same, if the orchestrator has a DELIVERY_KEY.
    delivery_key: str = variable("DELIVERY_KEY", default="", secret=True, file_may_be_missing=True)

    def __post_init__(self) -> None:
        super().__post_init__()
        self.check_engine("QUEUE", self.engine)
