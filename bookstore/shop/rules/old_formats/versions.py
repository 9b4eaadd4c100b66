"""The format versions of the queue's log after which a rule changed. See `Cause.format`."""

from typing import Final

# The last format with a command for each change, and with the first rules for disputes and documents.
LAST_FORMAT: Final = 13
# The last format in which an order could be shipped after a chargeback, and a refund renewed a chargeback's write-off.
LAST_FORMAT_OF_LOSSES: Final = 14
