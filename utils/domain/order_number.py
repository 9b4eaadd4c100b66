"""The short number by which people refer to an order, on the phone or in a bank transfer.

It is the order's position in the queue's log, followed by a check digit (Damm's algorithm). A wrong digit or two
swapped neighbours therefore never give another order's number.
"""

import re

from stdnum import damm


def order_number(position: int) -> str:
    """Returns "001-041" for position 104."""
    digits = f"{position:05d}{damm.calc_check_digit(str(position))}"
    return f"{digits[:-3]}-{digits[-3:]}"


def position_of(number: str) -> int | None:
    """Returns None if the text is not an order number. Spaces, hyphens and a leading # are ignored."""
    digits = re.sub(r"[\s#–-]", "", number)
    if not re.fullmatch(r"[0-9]{2,18}", digits) or not damm.is_valid(digits):
        return None
    return int(digits[:-1]) or None
