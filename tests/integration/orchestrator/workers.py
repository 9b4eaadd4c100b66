"""Finds the pool's workers that are calling a verification service."""

import sys
import threading
import traceback

from orchestrator.clients.verification_client import VerificationClient


def threads_in_a_call() -> set[str]:
    stacks = sys._current_frames()
    return {
        thread.name
        for thread in threading.enumerate()
        for frame, _ in traceback.walk_stack(stacks.get(thread.ident))
        if frame.f_code is VerificationClient.call.__code__
    }
