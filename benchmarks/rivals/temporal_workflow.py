"""The checkout as a Temporal workflow. It has its own module, because Temporal's sandbox reloads it for each order."""

from datetime import timedelta
from typing import Any

from temporalio import workflow

_TIMEOUT = timedelta(seconds=30)


@workflow.defn
class Checkout:
    @workflow.run
    async def run(self, order_id: str, order: dict[str, Any]) -> str:
        """Returns the confirmation code, or "" if the bank declines."""
        cents = await workflow.execute_activity("reserve", args=[order_id, order], start_to_close_timeout=_TIMEOUT)
        code: str = await workflow.execute_activity("pay", start_to_close_timeout=_TIMEOUT)
        await workflow.execute_activity("record", args=[order_id, order, cents, code], start_to_close_timeout=_TIMEOUT)
        return code
