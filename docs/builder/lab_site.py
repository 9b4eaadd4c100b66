"""Records every experiment on a new bookstore, and writes the recordings as a static site: `make site`."""

import argparse
import re
import sys
import tempfile
from html import escape
from pathlib import Path
from typing import Final, NamedTuple

from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from lab.experiments import NEEDS, SCENARIOS
from lab.player import PAGE
from tests.support.chromium import CHROMIUM, launched_chromium, new_page
from tests.support.environment import isolate
from tests.support.lab.saved import save
from tests.support.waiting import eventually

# A busy machine can make an experiment start again several times.
_RUN_MS_MAX: Final = 600_000
_INDEX: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>The bookstore's lab: recorded experiments</title>
<link rel="icon" href="data:,">
<style>{style}
body {{ max-width: 46rem; padding-block: 2rem; font-size: 1rem; }}
main {{ display: block; }}
h1 {{ margin-bottom: 0.7rem; }}
ol {{ padding-left: 2rem; }}
li {{ margin-block: 0.7rem; }}
</style>
<main>
<h1>The bookstore's lab: recorded experiments</h1>
<p>Each page replays a real run of a checkout that uses Raft, two-phase commit and vector clocks.
Press <strong>Next</strong> to follow the run, or the arrow keys to step through its messages.</p>
<ol>
{items}
</ol>
</main>
</html>
"""
_PANEL: Final = '<section class="panel" id="experiments" aria-label="Experiments">'
_LINK: Final = '<a id="site-index" href="index.html">‹ All experiments</a>'


class Recorded(NamedTuple):
    file: Path
    title: str
    question: str


def index_html(recordings: list[Recorded]) -> str:
    """The links are relative, so the site works under any path."""
    items = (
        f'<li><a href="{one.file.name}">{escape(one.title)}</a><p class="hint">{escape(one.question)}</p></li>'
        for one in recordings
    )
    return _INDEX.format(style=(PAGE / "style.css").read_text(encoding="utf-8"), items="\n".join(items))


def link_to_index(file: Path) -> None:
    """A file that a student saves stands alone, so only the site's pages get this link."""
    before, after = file.read_text(encoding="utf-8").split(_PANEL)
    file.write_text(before + _PANEL + _LINK + after, encoding="utf-8")


def record(page: Page, name: str, directory: Path) -> Recorded:
    """Ends the program if the experiment is unavailable or fails, so that no incomplete site is published."""
    choice = page.locator(f"#experiment-{name}")
    title = choice.inner_text()
    if choice.is_disabled():
        sys.exit(title)
    choice.click()
    page.get_by_role("button", name="Run it").click()
    state = page.locator("#experiment-state")
    expect(state).to_have_text(re.compile("Done|Failed"), timeout=_RUN_MS_MAX)
    if state.inner_text() != "Done.":
        sys.exit(f"{title}: {page.locator('#experiment-failure').inner_text()}")
    return Recorded(save(page, directory), title, page.locator("#experiments .question").inner_text())


def record_all(browser: Browser, election: str, names: list[str], directory: Path) -> dict[str, Recorded]:
    recordings = {}
    with tempfile.TemporaryDirectory() as data, RunningSystem(Path(data), {"EXECUTOR_ELECTION": election}) as system:
        for name in names:
            eventually(lambda: all(each.healthy for each in system.state.processes), "all processes are healthy", 120)
            # A new page has no events or orders of earlier experiments.
            with new_page(browser, reduced_motion="reduce") as page:
                page.goto(system.state.lab)
                expect(page.locator("[data-role=leader]")).to_have_count(3)
                recordings[name] = record(page, name, directory)
            link_to_index(recordings[name].file)
            print(recordings[name].file, flush=True)
    return recordings


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    directory = parser.parse_args().directory
    if not CHROMIUM:
        sys.exit("Install Chromium or Chrome, which records the experiments.")
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "index.html").unlink(missing_ok=True)
    recordings: dict[str, Recorded] = {}
    with launched_chromium() as browser:
        for election in ("raft", "bully"):
            names = [name for name in SCENARIOS if NEEDS.get(name, ("", "raft"))[1] == election]
            recordings |= record_all(browser, election, names, directory)
    (directory / "index.html").write_text(index_html([recordings[name] for name in SCENARIOS]), encoding="utf-8")
    print(f"Open {directory / 'index.html'}, or publish its folder.")


if __name__ == "__main__":
    isolate()
    main()
