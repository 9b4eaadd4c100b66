"""The rule for email addresses, which verification shares."""

from utils.domain.mailbox import mailbox

__all__ = ["mailbox"]
