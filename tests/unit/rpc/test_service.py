import os
import subprocess
import sys
from unittest import mock

import pytest

from utils.runtime import portability

pytestmark = pytest.mark.skipif(not hasattr(os, "SCHED_BATCH"), reason="only Linux has this scheduling policy")

SERVICE = """
import asyncio, os
from utils.rpc.service import run_service

async def main(stopping):
    print(await asyncio.to_thread(os.sched_getscheduler, 0))

run_service(main)
"""


def test_the_threads_of_a_service_use_batch_scheduling():
    inherited = os.sched_getscheduler(0)
    expected = os.SCHED_BATCH if inherited == os.SCHED_OTHER else inherited
    assert int(subprocess.check_output([sys.executable, "-c", SERVICE])) == expected


def test_a_policy_that_the_operator_chose_stays():
    with mock.patch("os.sched_getscheduler", return_value=os.SCHED_RR), mock.patch("os.sched_setscheduler") as change:
        portability.wake_without_preempting()
    change.assert_not_called()
