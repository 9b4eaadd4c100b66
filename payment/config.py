"""Settings of the payment service."""

from dataclasses import dataclass
from pathlib import Path

from payment.journal_format import JOURNAL_FILE
from payment.simulated_gateway import SimulatedGateway
from utils.config import ConfigError, from_environment, variable
from utils.etcd.config import EtcdConfig
from utils.two_phase_commit.io.process import ParticipantConfig


@dataclass(frozen=True, kw_only=True)
class PaymentConfig(ParticipantConfig):
    node_id: str = variable("NODE_ID", default="payment-service")
    # The share of simulated card payments that succeed. If it is unset, it is 0.95 and test cards have fixed outcomes.
    card_success_rate: float | None = variable("PAYMENT_CARD_SUCCESS_RATE", default=None, minimum=0, maximum=1)
    # The share of simulated bank transfers that succeed.
    bank_success_rate: float = variable("PAYMENT_BANK_SUCCESS_RATE", default=0.90, minimum=0, maximum=1)
    # The simulated gateway derives each outcome deterministically from this seed and the order id.
    seed: str = variable("PAYMENT_SEED", default="bookstore")

    @property
    def gateway(self) -> SimulatedGateway:
        return SimulatedGateway(self.seed, self.card_success_rate, self.bank_success_rate)


@dataclass(frozen=True, kw_only=True)
class PaymentNodeConfig(PaymentConfig, EtcdConfig):
    """A node of a payment cluster. It always uses Raft, and ignores the settings of etcd."""

    node_id: str = variable("NODE_ID")
    bind_host: str = variable("BIND_HOST", default="")
    cluster_id: str = variable("CLUSTER_ID", default="payment")


@dataclass(frozen=True)
class _Peers:
    peers: tuple[str, ...] = variable("RAFT_PEERS", default=())  # With peers, the payment service is a cluster.


def read_config() -> PaymentConfig:
    """Returns a PaymentNodeConfig if RAFT_PEERS is set. Raises ConfigError.

    Refuses a data directory of the other kind: a node that lost RAFT_PEERS would vote beside its cluster, and a journal
    that a cluster left behind would later pass for a complete one.
    """
    is_node = bool(from_environment(_Peers).peers)
    config = from_environment(PaymentNodeConfig if is_node else PaymentConfig)
    if (other := Path(config.data_dir) / (JOURNAL_FILE if is_node else "raft")).exists():
        problem = "is set, but a single process wrote" if is_node else "is not set, but a node of a cluster wrote"
        advice = "to switch, stop every payment process and start with empty data directories"
        raise ConfigError(f"RAFT_PEERS {problem} {other}: {advice}")
    return config
