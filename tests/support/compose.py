"""Runs the production Compose file under a separate project name for tests."""

import functools
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import time
import weakref
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import httpx

from tests.support.environment import overrides_for
from tests.support.shop import FIXED_PAYMENT_OUTCOMES
from tests.support.waiting import eventually
from utils.identity.files import TlsFiles
from utils.rpc.transport import CLEAR_TEXT, MutualTls, use_credentials

ROOT = Path(__file__).resolve().parents[2]
ORCHESTRATOR_URL = "http://127.0.0.1:8081"
# Building all images can take half an hour on a slow, busy machine.
BUILD_TIMEOUT_S = 3_000
READY_TIMEOUT_S = 240
UPGRADE_TIMEOUT_S = 1_500
# The second Compose file limits the size of the volumes, so that a test can fill a volume without filling the host's
# disk.
FILES = ("docker-compose.yaml", "docker/small-volumes.yaml")
# The tests use gRPC ports 160xx, because the default ports are in the ephemeral range and an outgoing connection could
# be using one. They take Caddy from conda-forge, because they reach no image registry.
SETTINGS = {"GRPC_PORT_PREFIX": "160", "CADDY_IMAGE": "package", **FIXED_PAYMENT_OUTCOMES}


class Compose:
    """Runs Compose with `options`."""

    page_url = "http://127.0.0.1:8080"

    def __init__(self, *options: str, files: Sequence[str] = FILES) -> None:
        self._files = files
        self._command = list(_compose_command())
        for file in files:
            self._command += ["--file", file]
        self._command += options
        self.project = f"bookstore-test-{os.getpid()}"
        self.figures: list[str] = []
        # What the containers had logged when the shop was announced.
        self.start_log: list[str] = []
        self.health_after_up = ""
        # The directory with the operator's TLS files, used as TLS_DIR.
        self.operator: Path | None = None
        # Unless a test names its own BACKUP_DIR, the backups stay out of the repository.
        backups = tempfile.TemporaryDirectory(prefix="bookstore-backups-")
        # A test that only builds images never calls `remove_everything`.
        self._remove_backups = weakref.finalize(self, backups.cleanup)
        # Compose reads the user's `.env` unless it is given another file.
        hidden = {} if "--env-file" in options else overrides_for(ROOT / ".env")
        self._settings = hidden | {"BACKUP_DIR": backups.name}

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            print(self.diagnostics())
            self.remove_everything()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.remove_everything()

    def __call__(
        self,
        *arguments: str,
        timeout_s: float = 300,
        settings: Mapping[str, str] | None = None,
        standard_input: str | None = None,
    ) -> str:
        outcome = subprocess.run(
            [*self._command, "--project-name", self.project, *arguments],
            cwd=ROOT,
            input=standard_input,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
            env={**self._settings, **os.environ, **SETTINGS, **(settings or {})},
        )
        assert outcome.returncode == 0, (
            f"compose {' '.join(arguments)}:\n{outcome.stdout[-3000:]}\n{outcome.stderr[-3000:]}"
        )
        # Compose 2.26 starts each log line with a terminal code, even in a pipe.
        return outcome.stdout.replace("\x1b[2K", "")

    def run_script(self, script: str, *, in_place_of: str) -> str:
        """Returns the output of a script from the manual, in which `in_place_of` is the Compose command."""
        command = shlex.join([*self._command, "--project-name", self.project])
        return subprocess.check_output(
            ["bash", "-ec", script.replace(in_place_of, command)],
            cwd=ROOT,
            env={**self._settings, **os.environ, **SETTINGS},
            text=True,
            timeout=READY_TIMEOUT_S,
        )

    def build(self) -> None:
        subprocess.run(["bash", "docker/base-image.sh"], cwd=ROOT, check=True, timeout=BUILD_TIMEOUT_S)
        self("build", timeout_s=BUILD_TIMEOUT_S)

    def up(self) -> None:
        self("up", "--detach", timeout_s=READY_TIMEOUT_S)

    def start(self) -> None:
        """Builds the images, starts the system, waits until it is ready, and records times and sizes in `figures`."""
        began = time.monotonic()
        self.build()
        built = time.monotonic()
        self.up()
        self.health_after_up = self.inspect()["orchestrator"]["State"]["Health"]["Status"]
        eventually(is_ready, "the system in containers is ready", READY_TIMEOUT_S)
        eventually(self._is_announced, "the shop is announced", READY_TIMEOUT_S)
        self.start_log = self("logs", "--no-color", "--no-log-prefix").splitlines()
        self._become_operator()
        self.figures = [
            f"Compose {self('version', '--short').strip()}",
            f"images built, not counting cached layers, in {built - began:.0f} s",
            f"ready {time.monotonic() - built:.0f} s after that, with {len(self.start_log)} log lines",
            *_images(),
            *self._idle_memory(),
        ]

    def upgrade(self, *services: str, settings: Mapping[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        """Runs the rolling upgrade of docs/operate/containers.md, without changing the images."""
        of_project = {"COMPOSE_PROJECT_NAME": self.project, "COMPOSE_FILE": ":".join(self._files)}
        return subprocess.run(
            ["docker/rolling-upgrade.sh", *services],
            cwd=ROOT,
            env={**self._settings, **os.environ, **SETTINGS, **of_project, **(settings or {})},
            capture_output=True,
            text=True,
            timeout=UPGRADE_TIMEOUT_S,
            check=False,
        )

    def remove_everything(self) -> None:
        """Removes the containers and volumes, and the networks if possible.

        Docker sometimes leaks the endpoint of a restarted container, and then cannot remove its network.
        """
        self("stop", "--timeout", "10")
        self("rm", "--force", "-v")
        of_project = ("--filter", f"label=com.docker.compose.project={self.project}")
        if volumes := docker("volume", "ls", "--quiet", *of_project).split():
            docker("volume", "rm", *volumes)
        use_credentials(CLEAR_TEXT)
        self._remove_backups()
        if self.operator is not None:
            del os.environ["TLS_DIR"]
            shutil.rmtree(self.operator)
        subprocess.run(["docker", "network", "prune", "--force", *of_project], capture_output=True, check=False)

    def diagnostics(self) -> str:
        """Returns the host's load, each container's status and the recent logs, to help tell overload from a bug."""
        pressures = [f"{path.name}: {path.read_text()}" for path in sorted(Path("/proc/pressure").glob("*"))]
        return "\n".join([*pressures, self("ps", "--all"), self("logs", "--timestamps", "--tail", "30")])

    def container(self, service: str) -> str:
        """Returns the id of the service's container, running or not."""
        return self("ps", "--all", "--quiet", service).strip()

    def inspect(self) -> dict[str, dict[str, Any]]:
        """Returns the `docker inspect` output of each service's container, running or not."""
        described = json.loads(docker("inspect", *self("ps", "--all", "--quiet").split()))
        return {container["Config"]["Labels"]["com.docker.compose.service"]: container for container in described}

    def _is_announced(self) -> bool:
        """The line about the lab comes last if the lab starts late."""
        banner = self("logs", "frontend").lower()
        return all(words in banner for words in ("the shop is ready", "back office", " lab"))

    def _become_operator(self) -> None:
        """Makes this process and its children present the operator's certificate when they call any container."""
        self.operator = Path(tempfile.mkdtemp(prefix="bookstore-operator-"))
        docker("cp", f"{self.container('authority')}:/granted/operator/.", str(self.operator))
        os.environ["TLS_DIR"] = str(self.operator)
        use_credentials(MutualTls(TlsFiles(self.operator), host="localhost"))

    def _idle_memory(self) -> list[str]:
        table = docker("stats", "--no-stream", "--format", "{{.MemUsage}} {{.Name}}", *self("ps", "--quiet").split())
        used = {name: _mib(amount) for amount, *_, name in (line.split() for line in table.splitlines())}
        lines = [f"{mib:6.0f} MiB {name.removeprefix(self.project)}" for name, mib in sorted(used.items()) if mib]
        return [*lines, f"{sum(used.values()):6.0f} MiB idle memory of all containers"]


def docker_is_there() -> bool:
    if shutil.which("docker") is None:
        return False
    return subprocess.run(["docker", "info"], capture_output=True, check=False).returncode == 0


def docker(*arguments: str) -> str:
    """Runs a Docker command and returns its stdout. The timeout is long because a busy engine is slow."""
    outcome = subprocess.run(["docker", *arguments], capture_output=True, text=True, timeout=300, check=False)
    assert outcome.returncode == 0, f"docker {' '.join(arguments)}:\n{outcome.stderr[-3000:]}"
    return outcome.stdout


def docker_logs(container: str, *options: str) -> list[str]:
    """Returns the container's retained stderr lines. The services log to stderr."""
    command = ["docker", "logs", *options, container]
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=True).stderr.splitlines()


def is_ready() -> bool:
    try:
        return httpx.get(f"{ORCHESTRATOR_URL}/readyz", timeout=5, trust_env=False).status_code == 200
    except httpx.HTTPError:
        return False


@functools.cache
def _compose_command() -> tuple[str, ...]:
    """Prefers Compose 2, which users have. It is fetched if the machine has only 1.29, unless OLD_COMPOSE is set."""
    plugin = subprocess.run(["docker", "compose", "version"], capture_output=True, check=False)
    if plugin.returncode == 0:
        return ("docker", "compose")
    version = subprocess.check_output(["docker-compose", "version", "--short"], text=True)
    if version.startswith("1.") and not os.environ.get("OLD_COMPOSE"):
        folder = ROOT / "build/compose"
        fetched = subprocess.run([Path(__file__).with_name("fetch_compose.sh"), folder], check=False)
        if fetched.returncode == 0:
            # docker/rolling-upgrade.sh has to find the same program.
            os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    return ("docker-compose",)


def _images() -> list[str]:
    names = [f"bookstore-{name}" for name in ("services", "suggestions", "postgres", "frontend")]
    sizes = json.loads(docker("image", "inspect", *names))
    return [f"{image['Size'] / 1e6:6.0f} MB {name}" for name, image in zip(names, sizes, strict=True)]


def _mib(text: str) -> float:
    """Converts a size from `docker stats`, such as "75.2MiB", to MiB."""
    units = {"GiB": 1024.0, "MiB": 1.0, "KiB": 1 / 1024, "B": 1 / 1024**2}
    unit = next(unit for unit in units if text.endswith(unit))
    return float(text.removesuffix(unit)) * units[unit]
