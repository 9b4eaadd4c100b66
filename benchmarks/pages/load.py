"""Loads a page in Chromium with an empty cache on a slow connection, and reads its Web Vitals."""

from dataclasses import dataclass
from typing import Final

from playwright.sync_api import Browser

from tests.support.chromium import new_page

# These are the values of Lighthouse's "slow 4G". The throughputs are in bytes per second.
_NETWORK: Final = {"offline": False, "latency": 150, "downloadThroughput": 1.6e6 / 8, "uploadThroughput": 750e3 / 8}
_OBSERVE: Final = """
    const name = (node) => [node?.localName, node?.id && `#${node.id}`, node?.className && `.${node.className}`]
        .filter(Boolean).join("");
    window.vitals = { lcp_ms: 0, largest: "", cls: 0, shifted: [] };
    const observe = (type, record) =>
        new PerformanceObserver((list) => list.getEntries().forEach(record)).observe({ type, buffered: true });
    observe("largest-contentful-paint", (paint) => {
        Object.assign(vitals, { lcp_ms: paint.startTime, largest: name(paint.element) });
    });
    observe("layout-shift", (shift) => {
        vitals.cls += shift.value;
        vitals.shifted.push(...shift.sources.map((source) => name(source.node)));
    });
"""
# The observers hear of a frame only after it has been painted.
_READ: Final = """async () => {
    await new Promise((painted) => requestAnimationFrame(() => requestAnimationFrame(painted)));
    const requests = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
    const kilobytes = requests.reduce((sum, request) => sum + request.transferSize, 0) / 1000;
    return { ...vitals, requests: requests.length, kilobytes };
}"""


@dataclass(frozen=True)
class Load:
    lcp_ms: float
    # The element of the largest contentful paint.
    largest: str
    # The sum of all layout shifts, which is never less than the standard's worst burst of shifts.
    cls: float
    shifted: list[str]
    requests: int
    kilobytes: float


def load(browser: Browser, url: str, width: int, height: int) -> Load:
    """Raises RuntimeError unless the page lists books and every request succeeds, because an error page is fast."""
    page = new_page(browser, viewport={"width": width, "height": height})
    with page.context:
        failed: list[str] = []
        page.on("response", lambda response: failed.append(response.url) if not response.ok else None)
        page.on("requestfailed", lambda request: failed.append(request.url))
        session = page.context.new_cdp_session(page)
        session.send("Network.enable")
        session.send("Network.emulateNetworkConditions", _NETWORK)
        page.add_init_script(f"{{{_OBSERVE}}}")
        page.goto(url, wait_until="networkidle")
        measured = Load(**page.evaluate(_READ))
        if failed:
            raise RuntimeError(f"these requests failed: {', '.join(failed)}")
        if not measured.lcp_ms or not page.locator("img[src^='/covers/']").count():
            raise RuntimeError(f"{url} shows no books")
        return measured
