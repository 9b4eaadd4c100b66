"""Re-exports utils.clocks.history under its previously released names, so that existing participants still work."""

from utils.clocks import history
from utils.clocks.history import *  # noqa: F403

Story = history.EventHistory
StoryEvent = history.HistoryEvent
tell = history.append_event
