"""What the owner can say that a value in a column means."""

from typing import Final

# These texts are stored, and the last two are also roles in a record.
FOR_SALE: Final = "for sale"
NOT_FOR_SALE: Final = "not for sale"
USED: Final = "used"
VALUE_MEANINGS: Final = (FOR_SALE, NOT_FOR_SALE, USED)
