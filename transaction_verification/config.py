"""Settings of transaction verification."""

from dataclasses import dataclass

from utils.config import variable


@dataclass(frozen=True)
class TransactionVerificationConfig:
    node_id: str = variable("NODE_ID", default="transaction_verification")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    port: int = variable("PORT", default=50052, minimum=1, maximum=65_535)
