"""Stores the owner's secrets that variables supply. docker/make-secrets.sh runs this with the shop's directory.

| the stored secret | the variable | result |
|---|---|---|
| any | not set, or the same | Nothing changes. |
| none | valid | It is stored. |
| none | malformed | It is ignored with a warning, so a stray variable cannot stop a shop that needs no such secret. |
| another value | set | The program fails, stores nothing, and names both ways out. |
"""

import os
import sys
from pathlib import Path

from bookstore.cli.secrets import refuse_conflicts
from bookstore.launcher.owner_secrets import OWNER_SECRETS, read
from utils.config import ConfigError


def main() -> None:
    directory = Path(sys.argv[1])
    refuse_conflicts(directory, {})
    for secret in OWNER_SECRETS.values():
        variable = secret.variable_in(os.environ, directory)
        if variable is None or secret.is_stored(directory):
            continue
        try:
            secret.store(directory, read(variable.source))
        except ConfigError as error:
            print(f"Warning: the variable {variable.name} is ignored: {error}.", file=sys.stderr)


if __name__ == "__main__":
    main()
