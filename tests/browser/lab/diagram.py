"""Reads an order's space-time diagram from the picture, as a student does, and compares it with the clocks."""

from itertools import pairwise
from math import inf

from playwright.sync_api import Page

# A point is (x of its lane, height in half rows). An arrow has two points, or three if it bends at a lane.
_READ = """() => {
    const all = (selector) => [...document.querySelectorAll(selector)];
    const [rows, lanes] = [all(".order-row"), all(".order-lane").map((lane) => lane.x1.baseVal.value)];
    const half = rows[0].offsetHeight / 2;
    const nearest = (x) => lanes.toSorted((a, b) => Math.abs(a - x) - Math.abs(b - x))[0];
    const inRow = ({ x, y }) => [nearest(x), 2 * Math.floor(y / half / 2) + 1];
    const arrows = all(".order-arrow").map((arrow) => [
        inRow(arrow.getPointAtLength(0)),
        ...[...arrow.getAttribute("d").matchAll(/([0-9.]+),([0-9.]+) L/g)].map(([, x, y]) => [nearest(x), y / half]),
        inRow(arrow.getPointAtLength(arrow.getTotalLength())),
    ]);
    const marks = all(".order-rows [data-mark]").map((mark) => mark.transform.baseVal[0].matrix);
    const points = marks.map(({ e, f }) => inRow({ x: e, y: f }));
    const events = all("label.order-row").map((row) => {
        row.click();
        return {
            text: row.querySelector(".order-text").textContent,
            point: points.find(([, y]) => y === 2 * rows.indexOf(row) + 1),
            clock: row.querySelector(".order-clock").textContent.match(/[0-9]+/g).map(Number),
            relations: all(".order-relation").map((relation) => relation.textContent),
        };
    });
    return { arrows, events };
}"""


def check_paths(page: Page) -> None:
    """Selects each event. Exactly the events to which a path leads must be marked "after", and have greater clocks."""
    diagram = page.evaluate(_READ)
    events = diagram["events"]
    hops = sorted((hop for arrow in diagram["arrows"] for hop in pairwise(arrow)), key=lambda hop: hop[0][1])
    assert hops
    for place, event in enumerate(events):
        # For each lane, the highest point that a path from this event reaches.
        reached = dict([event["point"]])
        for (lane, height), (next_lane, next_height) in hops:
            assert height < next_height, "an arrow points back in time"
            if reached.get(lane, inf) <= height:
                reached[next_lane] = min(next_height, reached.get(next_lane, inf))
        for other, relation in zip(events, event["relations"], strict=True):
            if other is not event:
                has_path = reached.get(other["point"][0], inf) <= other["point"][1]
                is_greater = all(a <= b for a, b in zip(event["clock"], other["clock"], strict=True))
                said = (relation == "after", other["relations"][place] == "before", is_greater)
                assert said == (has_path,) * 3, f"from {event['text']!r} to {other['text']!r}"
