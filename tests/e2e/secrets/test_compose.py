"""Containers must receive secrets as files, because `docker inspect` reveals their environment."""

import re
from pathlib import Path

import pytest
import yaml

COMPOSE = Path(__file__).parents[3] / "docker-compose.yaml"
SECRET = re.compile(r"KEY|PASSWORD|SECRET|TOKEN|DATABASE_URL|SMTP_URL|CREDENTIAL")
# Only this one-shot container may have a secret in its environment. The container's job is to copy the user's secrets
# into files.
MAKES_SECRETS = {("secrets", name) for name in ("GOOGLE_API_KEY", "STRIPE_SECRET_KEY", "SMTP_URL")}
SERVICES = yaml.safe_load(COMPOSE.read_text())["services"]


def environment_of(service: str) -> dict[str, str]:
    environment = SERVICES[service].get("environment") or {}
    if isinstance(environment, list):
        environment = dict(variable.partition("=")[::2] for variable in environment)
    return environment


@pytest.mark.parametrize("service", SERVICES)
def test_no_secret_is_in_the_environment(service: str) -> None:
    for name, value in environment_of(service).items():
        if SECRET.search(name) and (service, name) not in MAKES_SECRETS:
            assert name.endswith("_FILE"), f"{name} of {service}"
            assert str(value).startswith("/run/secrets/"), f"{name} of {service}"
        assert "://" not in str(value) or "@" not in str(value), f"{name} of {service} holds a password"


@pytest.mark.parametrize("service", SERVICES)
def test_no_secret_is_in_the_command(service: str) -> None:
    assert not SECRET.search(str(SERVICES[service].get("command", "")))
