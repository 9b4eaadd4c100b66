"""Checks each sentence of an experiment against the services' own logs. It never looks at the lab's recording."""

from tests.support.lab.sentences import bully, commit, failing_order, services
from tests.support.lab.sentences.checker import check_sentences

# Importing these modules registers their checks.
__all__ = ["bully", "check_sentences", "commit", "failing_order", "services"]
