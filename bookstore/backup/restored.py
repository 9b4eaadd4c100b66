"""What a restore reports to the owner."""

from dataclasses import dataclass, field

from bookstore.backup import archive


@dataclass
class Restored:
    manifest: archive.Manifest
    is_live: bool = False
    # The numbers of the orders whose waiting email was dropped.
    dropped_mail: list[str] = field(default_factory=list)
    # The numbers of the card orders that lapse, because the backup does not know their payment pages.
    lapsed: list[str] = field(default_factory=list)
    # The added participants whose journals reached no volume.
    without_volume: list[str] = field(default_factory=list)
