"""What only the logs, records and programs of released versions need."""

from typing import Final

# The last format of the queue's log that has a rule here.
LAST_FORMAT: Final = 13
