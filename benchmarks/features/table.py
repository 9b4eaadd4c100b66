"""All rows, in the order in which they run. Those that only read come first, while the shops have their stated size."""

from typing import Final

from benchmarks.features import command_rows, customer_rows, office_rows

ROWS: Final = (
    *customer_rows.READS,
    *office_rows.READS,
    *command_rows.READS,
    *customer_rows.CHANGES,
    *office_rows.CHANGES,
    *command_rows.CHANGES,
    *command_rows.LAST,
    *customer_rows.UNTIMED,
    *office_rows.UNTIMED,
    *command_rows.UNTIMED,
)
