"""The variables that `up` sets for each process, and what it does if the user has set one of them too."""

import os
import sys
from typing import Final

from utils.cluster.topology import HOST
from utils.config import ConfigError

# These can only be meant for this shop, which would run differently than its user expects.
REFUSED: Final = (
    "TRANSACTION_VERIFICATION", "FRAUD_DETECTION", "SUGGESTIONS", "BIND_HOST", "ORCHESTRATOR_PORT",
    "OTEL_EXPORTER_PROMETHEUS_PORT", "FRAUD_KEY", "LAUNCHER_TOKEN", "ETCD_NAMESPACE", "OPEN_ETCD",
    "BACK_OFFICE_STATE", "PACKING_DIR", "POSTGRES_STAND_IN", "RECORDING_FILE",
)  # fmt: skip
# A terminal has these for another program, such as a Raft node or a participant of one's own, or a remote command.
IGNORED: Final = (
    "NODE_ID", "PORT", "DATA_DIR", "CLUSTER_ID", "RAFT_PEERS", "TLS_DIR", "TLS_SWITCH", "DATABASE_URL", "ORDER_ID_KEY",
    "DB_NODE_ID", "DB_PORT", "DB_PEERS", "DB_ROLE", "DB_NODE_COUNT",
    "ORDER_QUEUE", "ORDER_EXECUTOR", "DB_NODES", "PAYMENT_SERVICE",
)  # fmt: skip
_REMEDY: Final = "To change a variable of one process, use --process-settings."


def take_over() -> None:
    """Removes these variables from `os.environ`, and says so. Raises ConfigError if one of REFUSED is set."""
    given = [name for name in _set_among(REFUSED) if (name, os.environ[name]) != ("BIND_HOST", HOST)]
    if given:
        raise ConfigError(f"Unset {', '.join(given)}, which a local shop sets by itself. {_REMEDY}")
    if given := _set_among(IGNORED):
        print(f"Ignoring {', '.join(given)}, which a local shop sets by itself. {_REMEDY}", file=sys.stderr)
    # Not every process overrides each of them. With RAFT_PEERS, payment would try to join that cluster.
    for name in _names_of(IGNORED):
        del os.environ[name]


def _names_of(variables: tuple[str, ...]) -> list[str]:
    """Returns those that are in the environment, as NAME or as NAME_FILE."""
    return [name for variable in variables for name in (variable, f"{variable}_FILE") if name in os.environ]


def _set_among(variables: tuple[str, ...]) -> list[str]:
    return [name for name in _names_of(variables) if os.environ[name]]
