"""The options and variables of a stack, which each run of deploy.swarm takes over from the last one.

The owner runs the command every month to renew the certificates, and that must change nothing else.
"""

import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Self

import msgspec

from utils.storage.durable_files import write_durably


class StackChoices(msgspec.Struct, frozen=True):
    registry: str = ""
    tag: str = "latest"
    etcd: bool = False
    page_port: int = 8080
    orchestrator_port: int = 8081
    variables: dict[str, str] = {}

    @classmethod
    def read(cls, file: Path) -> Self:
        try:
            return msgspec.json.decode(file.read_bytes(), type=cls)
        except FileNotFoundError:
            return cls()
        except msgspec.DecodeError as error:
            sys.exit(f"{file} is damaged ({error}): delete it, and repeat all your options and variables.")

    def write(self, file: Path) -> None:
        write_durably(file, msgspec.json.encode(self).decode())

    def with_options(self, options: Mapping[str, object]) -> Self:
        """An option that was not given is None."""
        given = {name: options[name] for name in self.__struct_fields__ if options.get(name) is not None}
        return msgspec.structs.replace(self, **given)

    def with_variables(self, environment: Mapping[str, str], *, used_in: str) -> Self:
        """Adds the variables that the stack file `used_in` reads. An empty one selects the default again."""
        given = {name: environment[name] for name in re.findall(r"\$\{(\w+)", used_in) if name in environment}
        return msgspec.structs.replace(self, variables=self.variables | given)
