"""In containers, the lab gives commands for the services of the Compose file, and notices their effect."""

import httpx2
import pytest
import yaml

from bookstore.launcher.ports import reserve_ports
from deploy.compose_file import ROOT, with_defaults
from lab import containers, in_containers
from lab.faults.fault import FaultKind
from lab.timeline import Timeline
from tests.support.waiting import eventually_async
from utils.config import from_environment
from utils.rpc.server import RpcServer
from utils.runtime.tasks import background

SERVICES = yaml.safe_load(with_defaults((ROOT / "docker-compose.yaml").read_text()))["services"]
BULLY = dict(line.split("=", 1) for line in (ROOT / "docker/bully.env").read_text().splitlines() if line[0] != "#")


@pytest.mark.parametrize("variant", [{}, BULLY], ids=["raft", "bully"])
async def test_each_process_on_the_page_has_commands_for_its_compose_service(variant: dict[str, str]) -> None:
    environment = {name: str(value) for name, value in SERVICES["lab"]["environment"].items()}
    config = from_environment(in_containers.Config, {"BIND_HOST": "::", **environment, **variant})
    async with httpx2.AsyncClient(
        base_url="http://shop", transport=httpx2.MockTransport(lambda _: httpx2.Response(503))
    ) as shop:
        singles = [process.name for process in await in_containers._processes(shop)]

    commands = in_containers._commands(config)

    assert commands.keys() == {*config.order_queue, *config.order_executor, *config.db_node, *singles}
    for name, faults in commands.items():
        assert SERVICES[name]["environment"]["NODE_ID"] == name
        assert faults == {
            FaultKind.DOWN: containers.Commands(
                f"docker compose kill {name}", f"docker compose up -d --no-deps --no-recreate {name}"
            ),
            FaultKind.PAUSE: containers.Commands(f"docker compose pause {name}", f"docker compose unpause {name}"),
        }


async def test_each_exit_and_restart_is_noted_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(containers, "_RECONNECT_S", 0.01)
    address = f"127.0.0.1:{reserve_ports(1)[0]}"
    timeline = Timeline()
    attempts: list[bool] = []
    responds = containers._responds

    async def attempt(stream) -> bool:
        attempts.append(await responds(stream))
        return attempts[-1]

    monkeypatch.setattr(containers, "_responds", attempt)
    async with background(containers.watch_exits(timeline, "node", address)):
        for _ in range(2):
            await eventually_async(lambda: attempts[-2:] == [False, False], "the lab has tried twice in vain")
            server = RpcServer(address, node_id="node")
            await server.start()
            await eventually_async(lambda: attempts[-1], "the lab is connected")
            await server.stop(0)
        await eventually_async(lambda: not attempts[-1], "the lab has lost its connection")
    assert [event["what"] for event in timeline.events] == ["exited", "started", "exited"]
