"""Schemathesis fuzzes the running system with valid and invalid requests derived from the OpenAPI file."""

import subprocess
import sys
from pathlib import Path

import pytest

from bookstore.testing.running import RunningSystem

# Not in CI: it takes about a minute. In CI, tests/unit/orchestrator checks its responses against the same file.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

CHECKS = (
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_schema_conformance",
)
DESCRIPTION = Path(__file__).parent.parent.parent / "utils/api/bookstore.yaml"


def test_every_response_conforms_to_the_openapi_file(system: RunningSystem) -> None:
    outcome = subprocess.run(
        [
            str(Path(sys.executable).parent / "st"),
            "run", str(DESCRIPTION),
            "--url", system.orchestrator_url,
            "--checks", ",".join(CHECKS),
            "--phases", "examples,coverage,fuzzing",
            "--max-examples", "25",
            "--seed", "1",
            # The default of 10 s would measure the machine, on which other tests start their shops.
            "--request-timeout", "120",
            "--generation-database", "none",
            "--no-color",
        ],
        capture_output=True,
        text=True,
        check=False,
    )  # fmt: skip
    assert outcome.returncode == 0, outcome.stdout[-6000:]
