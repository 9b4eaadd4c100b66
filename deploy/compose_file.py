"""Reads docker-compose.yaml, so that Swarm and Kubernetes need not repeat it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

ROOT: Final = Path(__file__).resolve().parent.parent


def read_compose(*, on_etcd: bool = False) -> dict[str, Any]:
    """Returns the parsed compose file. `${NAME}` is expanded only in the names of images, to its default.

    Services that have a profile are omitted, and so are the backups and the lab, which Swarm lacks. With `on_etcd`,
    docker/etcd.yaml is merged in, as Compose would merge it.
    """
    compose: dict[str, Any] = yaml.safe_load((ROOT / "docker-compose.yaml").read_text())
    services = {name: service for name, service in compose["services"].items() if "profiles" not in service}
    del services["backups"], services["lab"]
    # Swarm does not publish the back office, which only emails faults there. Without a volume, it can move to another
    # machine, and report the loss of its own.
    del services["back_office"]["ports"]
    services["back_office"]["volumes"].remove("back_office:/data")
    services["back_office"]["environment"] |= {"BACK_OFFICE_STATE": "database", "DATA_DIR": "/tmp/back_office"}  # noqa: S108
    # Without these, the frontend does not print Compose's addresses and commands.
    for variable in ("PAGE_ADDRESS", "LAB_LINK_PATH", "MODEL_MISSING_PATH"):
        del services["frontend"]["environment"][variable]
    del services["frontend"]["volumes"]
    # Only Compose downloads a model that the image lacks. A volume would tie the service to one machine.
    del services["suggestions"]["entrypoint"]
    services["suggestions"]["volumes"].remove("model:/data")
    for service in services.values():
        _remove_lab(service, compose["x-lab-settings"])
    added = yaml.safe_load((ROOT / "docker/etcd.yaml").read_text()) if on_etcd else {"services": {}}
    for name, service in added["services"].items():
        usual = services.get(name, {"environment": {}, "networks": []})
        services[name] = {
            **service,
            **usual,
            "environment": {**usual["environment"], **service["environment"]},
            "networks": [*usual["networks"], *service["networks"]],
        }
    for service in services.values():
        service["image"] = with_defaults(service["image"])
    networks = {**compose["networks"], **added.get("networks", {})}
    return {**compose, "services": services, "networks": networks}


def _remove_lab(service: dict[str, Any], settings: Mapping[str, str]) -> None:
    """Removes the lab's variables, and the volumes of the paths that they name."""
    for variable in settings:
        service.get("environment", {}).pop(variable, None)
    if "volumes" in service:
        folders = {folder for path in map(Path, settings.values()) for folder in (str(path), str(path.parent))}
        service["volumes"] = [volume for volume in service["volumes"] if folders.isdisjoint(volume.split(":"))]


def with_defaults(text: str) -> str:
    """Replaces each `${NAME:-default}` with its default."""
    return re.sub(r"\$\{\w+(?::-([^}]*))?}", lambda found: found[1] or "", text)


def etcd_members() -> list[str]:
    """Returns the names of the etcd members, which are also their Compose service names."""
    return sorted(read_compose(on_etcd=True)["services"].keys() - read_compose()["services"].keys())


@dataclass(frozen=True)
class PythonService:
    """A service that runs a module of this project."""

    service: str
    module: str
    node_id: str


def processes() -> tuple[PythonService, ...]:
    """Returns the Compose services that have a NODE_ID, in file order."""
    return tuple(
        PythonService(name, _module(service["command"]), service["environment"]["NODE_ID"])
        for name, service in read_compose()["services"].items()
        if "NODE_ID" in service.get("environment", {})
    )


def _module(command: str) -> str:
    """Returns the name by which the permission table knows the program."""
    return command.removeprefix("python -m ").removeprefix("bookstore.")
