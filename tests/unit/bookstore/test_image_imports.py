"""The images leave out py-rattler, and run the command line and the back office."""

import subprocess
import sys

from bookstore.cli.main import COMMANDS


def test_the_commands_and_the_back_office_load_without_rattler() -> None:
    commands = ", ".join(module for module, _ in COMMANDS.values())
    script = f"import sys; sys.modules['rattler'] = None; import bookstore.back_office.app, {commands}"
    subprocess.run([sys.executable, "-c", script], check=True)
