"""Checks each sentence of an experiment against the services' own logs. It never looks at the lab's recording."""

from tests.browser.lab.sentences import commit, services
from tests.browser.lab.sentences.checker import check_sentences

# Importing `commit` and `services` registers their checks.
__all__ = ["check_sentences", "commit", "services"]
