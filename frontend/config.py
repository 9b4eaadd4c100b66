from dataclasses import dataclass

from utils.config import variable


@dataclass(frozen=True, kw_only=True)
class FrontendConfig:
    node_id: str = variable("NODE_ID", default="frontend")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    port: int = variable("PORT", default=8080, minimum=0, maximum=65535)
    # The orchestrator's port on the storefront's host.
    orchestrator_port: int = variable("ORCHESTRATOR_PORT", default=8081, minimum=1, maximum=65535)
    # The secret by which `make up` lets its web server identify itself.
    launcher_token: str = variable("LAUNCHER_TOKEN", default="", secret=True)
