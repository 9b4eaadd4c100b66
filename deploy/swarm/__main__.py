"""Starts or updates the bookstore in a Docker Swarm: `python -m deploy.swarm DIRECTORY`.

Run the command on a swarm manager. DIRECTORY stores the secrets and the certificate authority. The update is rolling:
it replaces one node of each cluster at a time, and waits until the new nodes are running before it continues.

DIRECTORY also remembers each stack's options and variables, so a later run needs only those that change.
"""

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from deploy.compose_file import etcd_members, processes
from deploy.secret_files import SHOP_KEYS, SecretFiles
from deploy.swarm.choices import StackChoices
from deploy.swarm.stack import Spec, stack, waves
from utils.identity.distribution import CertificateOwner

_POLL_S = 0.5


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m deploy.swarm", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("directory", type=Path, help="where secrets and the certificate authority are kept")
    parser.add_argument("--name", default="bookstore", help="the name of the stack")
    parser.add_argument("--registry", help="the registry of the images, with a slash at the end")
    parser.add_argument("--tag", help="the tag of the images")
    parser.add_argument(
        "--etcd", action=argparse.BooleanOptionalAction, help="also start an etcd, and store the replicated logs in it"
    )
    parser.add_argument("--page-port", type=int)
    parser.add_argument("--orchestrator-port", type=int)
    parser.add_argument("--wave-timeout", type=float, default=600, metavar="SECONDS", help="the wait limit per group")
    arguments = parser.parse_args()
    directory = arguments.directory.resolve()
    choices_file = directory / f"stack-{arguments.name}.json"
    choices = StackChoices.read(choices_file).with_options(vars(arguments))
    files = SecretFiles(directory)
    identities = [f"{process.module}/{process.node_id}" for process in processes()]
    if choices.etcd:
        identities += [f"etcd/{name}" for name in etcd_members()]
    files.make(map(CertificateOwner.parse, identities))
    spec = stack(files, f"{choices.registry}{{}}:{choices.tag}", on_etcd=choices.etcd)
    spec["services"]["frontend"]["ports"][0]["published"] = choices.page_port
    spec["services"]["orchestrator"]["ports"][0]["published"] = choices.orchestrator_port
    _require_same_keys(arguments.name, spec, directory)
    choices = choices.with_variables(os.environ, used_in=json.dumps(spec))
    # Some services have the new choices even if a later wave fails.
    choices.write(choices_file)
    for wave in waves(list(spec["services"])):
        print(f"{', '.join(wave)}...", flush=True)
        _deploy(arguments.name, spec, wave, choices.variables)
        _wait(arguments.name, wave, arguments.wave_timeout)


def _require_same_keys(name: str, spec: Spec, directory: Path) -> None:
    """Swarm does not reveal a secret, but its name has a hash of its content."""
    of_stack = f"label=com.docker.stack.namespace={name}"
    deployed = set(_docker("secret", "ls", "--filter", of_stack, "--format", "{{.Name}}").split())
    ours = {secret["name"] for source, secret in spec["secrets"].items() if source.partition(".")[2] in SHOP_KEYS}
    if deployed and deployed.isdisjoint(ours):
        sys.exit(
            f"The stack {name} has other keys than {directory}, and would lose its customers' addresses and its "
            "secrets. Name the shop's own directory. If that is lost, see docs/operate/swarm.md#maintain."
        )


def _deploy(name: str, spec: Spec, wave: Collection[str], variables: Mapping[str, str]) -> None:
    services = {service: spec["services"][service] for service in wave}
    used = {secret["source"] for service in services.values() for secret in service["secrets"]}
    secrets = {secret: spec["secrets"][secret] for secret in used}
    part = json.dumps({**spec, "services": services, "secrets": secrets})
    command = ("stack", "deploy", "--with-registry-auth", "--compose-file", "-", name)
    _docker(*command, standard_input=part, variables=variables)


def _wait(name: str, wave: Collection[str], timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while unfinished := [service for service in wave if not _is_up_to_date(f"{name}_{service}")]:
        if time.monotonic() > deadline:
            tasks = _docker("service", "ps", "--no-trunc", *(f"{name}_{service}" for service in unfinished))
            sys.exit(f"after {timeout_s:.0f} s these services are not running:\n{tasks}")
        time.sleep(_POLL_S)


def _is_up_to_date(service: str) -> bool:
    """Returns whether all tasks are running with the service's current spec. Only healthy tasks count as running."""
    (found,) = json.loads(_docker("inspect", "--type", "service", service))
    wanted = found["Spec"]["Mode"]["Replicated"]["Replicas"]
    ids = _docker("service", "ps", "--quiet", "--no-trunc", "--filter", "desired-state=running", service).split()
    tasks: list[dict[str, Any]] = json.loads(_docker("inspect", "--type", "task", *ids)) if ids else []
    settings = _settings(found["Spec"]["TaskTemplate"])
    return len(tasks) == wanted and all(
        task["Status"]["State"] == "running" and _settings(task["Spec"]) == settings for task in tasks
    )


def _settings(template: Spec) -> Spec:
    """Returns the settings to compare. Omits empty ones, which Docker reports for a service but not for its tasks."""
    return {name: value for part in ("ContainerSpec", "Resources") for name, value in template[part].items() if value}


def _docker(*arguments: str, standard_input: str | None = None, variables: Mapping[str, str] | None = None) -> str:
    command = ["docker", *arguments]
    environment = {**os.environ, **(variables or {})}
    outcome = subprocess.run(
        command, input=standard_input, env=environment, capture_output=True, text=True, check=False
    )
    if outcome.returncode:
        sys.exit(outcome.stderr)
    return outcome.stdout


if __name__ == "__main__":
    main()
