"""Turns the leader's death in a saved recording of the lab into an animated GIF: `make animation`."""

import argparse
import io
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from PIL import Image
from playwright.sync_api import Page

from tests.support.chromium import CHROMIUM, launched_chromium
from tests.support.lab.saved import opened, steps_of

BYTES_MAX: Final = 1_500_000
# A step's last picture stays long enough to read its sentence.
_EVENT_MS, _STEP_MS, _ANSWER_MS = 600, 2_600, 7_000
# Returns the numbers of the kill and of the next victory in its cluster, and of the election's events between them.
_ELECTION: Final = """async () => {
    const [{ clusterOf }, { PROTOCOL }] = await Promise.all([import("lab/frames.js"), import("lab/events.js")]);
    const { milestones, entries } = recording;
    const death = milestones.find(({ event, before }) => event.fields?.fault === "down" && before?.role === "leader");
    const follows = ({ event }) =>
        event.number >= death.event.number && clusterOf(event.node) === clusterOf(death.event.node);
    const victory = death && milestones.find((entry) => follows(entry) && entry.event.role === "leader");
    if (!victory) return [];
    (await import("lab/projector.js")).setProjector(true);
    const isDrawn = (entry) => follows(entry) && entry.level <= PROTOCOL && entry.event.kind !== "happened";
    return [death, ...entries.filter(isDrawn)].map(({ event }) => event.number)
        .filter((number) => number <= victory.event.number);
}"""


def pictures_of(page: Page) -> Iterator[tuple[Image.Image, int]]:
    """Yields each picture with its duration: the step before the kill, every event of the election, and the outcome."""
    numbers: list[int] = page.evaluate(_ELECTION)
    steps = page.evaluate("async () => (await import('lab/saved.js')).saved.experiment?.steps")
    if not numbers or not steps:
        sys.exit("This is no recording of an experiment that kills a leader. Use one of experiment 1, 6 or 10.")
    page.add_style_tag(content="#site-index { display: none; }")
    ends = [step["events"][-1] for step in steps]
    for start, end, following, _ in zip([0, *ends], ends, [*ends[1:], 0], steps_of(page), strict=False):
        if following < numbers[0] and end < numbers[0]:
            continue
        for number in [*(each for each in numbers if start < each < end), end]:
            page.evaluate("(number) => recording.showAt(number)", number)
            yield _picture(page), _STEP_MS if number == end else _EVENT_MS
    page.locator("#experiment-theory").scroll_into_view_if_needed()
    yield _picture(page), _ANSWER_MS


def _picture(page: Page) -> Image.Image:
    return Image.open(io.BytesIO(page.screenshot())).convert("RGB")


def gif_of(pictures: list[tuple[Image.Image, int]]) -> bytes:
    """One palette for all pictures, without dithering, lets each frame store only what has changed."""
    images, durations = zip(*pictures, strict=True)
    width, height = images[0].size
    sheet = Image.new("RGB", (width, height * len(images)))
    for place, image in enumerate(images):
        sheet.paste(image, (0, place * height))
    palette = sheet.quantize(255, Image.Quantize.FASTOCTREE)
    first, *others = (image.quantize(palette=palette, dither=Image.Dither.NONE) for image in images)
    file = io.BytesIO()
    first.save(file, "GIF", save_all=True, append_images=others, duration=durations, loop=0)
    return file.getvalue()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("recording", type=Path)
    parser.add_argument("gif", type=Path)
    arguments = parser.parse_args()
    if not CHROMIUM:
        sys.exit("Install Chromium or Chrome, which draws the pictures.")
    if not arguments.recording.is_file():
        sys.exit(f"There is no {arguments.recording}. Run `make site`, or save an experiment in the lab.")
    with launched_chromium() as browser, opened(browser, arguments.recording.resolve()) as page:
        gif = gif_of(list(pictures_of(page)))
    if len(gif) > BYTES_MAX:
        sys.exit(f"The animation would have {len(gif):,} bytes. Use a recording with a shorter election.")
    arguments.gif.write_bytes(gif)
    print(f"Wrote {arguments.gif} ({len(gif):,} bytes).")


if __name__ == "__main__":
    main()
