"""Generates the page's module js/verification_steps.js, so that the page does not repeat the list of events."""

import json
from typing import Final

from utils.verification.events import CAUSAL_ORDER, STEPS, Event

FILE_NAME: Final = "verification_steps.js"


def script() -> str:
    words = {event: STEPS[event].in_lab for event in Event}
    events = ["received", *CAUSAL_ORDER]
    return f"export const STEPS = {json.dumps(words)};\nexport const VERIFICATION = {json.dumps(events)};\n"
