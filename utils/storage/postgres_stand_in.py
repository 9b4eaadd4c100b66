"""The folder that stands in for PostgreSQL in a local demonstration that has never had it.

The launcher writes a notice there, and removes it before PostgreSQL first starts. So while the notice exists,
PostgreSQL is known to be empty, and not just unreachable. bookstore/launcher/postgres_arrival.py lists the cases.
"""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from utils.config import variable
from utils.storage.durable_files import sync_directory, write_durably

_NOTICE: Final = "notice.txt"


@dataclass(frozen=True)
class StandIn:
    # It is empty in containers, which always have PostgreSQL.
    folder: str = variable("POSTGRES_STAND_IN", default="")

    @classmethod
    def of(cls, data_directory: Path) -> "StandIn":
        return cls(str(data_directory / "postgres_stand_in"))

    def notice(self) -> str:
        """Says what is unavailable and why. Returns "" if the shop has ever had PostgreSQL."""
        try:
            return Path(self.folder, _NOTICE).read_text(errors="replace") if self.folder else ""
        except FileNotFoundError:
            return ""

    def is_active(self) -> bool:
        return bool(self.notice())

    def announce(self, notice: str) -> None:
        folder = Path(self.folder)
        folder.mkdir(exist_ok=True)
        write_durably(folder / _NOTICE, notice)
        sync_directory(folder.parent)

    def end(self) -> None:
        if self.is_active():
            Path(self.folder, _NOTICE).unlink()
            sync_directory(Path(self.folder))
