"""The released names of utils.clocks.history, for participants that were written against them."""

from utils.clocks import history
from utils.clocks.history import *  # noqa: F403

Story = history.EventHistory
StoryEvent = history.HistoryEvent
tell = history.append_event
