"""The images leave out py-rattler, and run the command line and the back office."""

import subprocess
import sys


def test_the_commands_and_the_back_office_load_without_rattler() -> None:
    script = "import sys; sys.modules['rattler'] = None; import bookstore.cli.main, bookstore.back_office.app"
    subprocess.run([sys.executable, "-c", script], check=True)
