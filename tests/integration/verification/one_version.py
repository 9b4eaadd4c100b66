"""Runs the three verification services and the orchestrator's verification, with the code in the working directory.

Prints the services' addresses. Each line of input then has three addresses and the changes to a valid order, and each
line of output has the verdict. The program uses only names that release 62656be also has.
"""

import json
import sys
from pathlib import Path

from orchestrator import verification as fan_out
from orchestrator.clients.verification import Service
from tests.integration.verification.checkouts import order
from tests.integration.verification.services import VerificationServices
from utils.clocks.history import unpack
from utils.observe.logging import configure_logging
from utils.rpc.blocking import BlockingRuntime
from utils.verification import run_state


async def start() -> VerificationServices:
    services = VerificationServices()
    await services.start()
    return services


def main() -> None:
    assert Path(run_state.__file__).is_relative_to(Path.cwd()), "another version was imported"
    configure_logging("verification", "verification")
    # A busy machine must not make the orchestrator go on without a service's events.
    fan_out.SUGGESTIONS_S = fan_out.COLLECT_S = 20
    runtime = BlockingRuntime()
    services = runtime.run(start())
    print(json.dumps(services.addresses), flush=True)
    for addresses, changes in map(json.loads, sys.stdin):
        client = fan_out.VerificationClient(runtime, {service: addresses[service] for service in Service})
        verification = fan_out.Verification(client, node_id="orchestrator", timeout_s=20)
        verdict = verification.verify(order(**changes), timeout_s=20)
        events = [unpack(event).name for event in verdict.history]
        print(json.dumps([events, [reason.code for reason in verdict.reasons], verdict.clock.entries]), flush=True)
        verification.close()
        client.close()


if __name__ == "__main__":
    main()
