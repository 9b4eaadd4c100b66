"""LinkWindow counts the distinct cards that a contact has used."""

from hypothesis import given, strategies as st

from fraud_detection.links import LinkWindow

CARDS = [bytes([number]) * 16 for number in range(40)]


def test_a_repeated_link_keeps_its_position_and_counts_once() -> None:
    window = LinkWindow(100, keys_max=10, links_max=8)
    seen = [window.observe(b"a" * 16, CARDS[number], 0.0) for number in (0, 1, 0, 1, 2)]
    assert seen == [1, 2, 1, 2, 3]
    assert window.observe(b"b" * 16, CARDS[0], 0.0) == 1


def test_a_link_expires_a_window_after_it_was_first_seen() -> None:
    window = LinkWindow(100, keys_max=10, links_max=8)
    for now_s, card in ((0.0, 0), (50.0, 1), (90.0, 0)):
        window.observe(b"a" * 16, CARDS[card], now_s)
    assert window.observe(b"a" * 16, CARDS[2], 120.0) == 2
    assert window.observe(b"a" * 16, CARDS[0], 400.0) == 1


def test_memory_is_bounded_in_both_directions() -> None:
    window = LinkWindow(100, keys_max=3, links_max=8)
    for card in CARDS:
        window.observe(b"a" * 16, card, 0.0)
    assert window.observe(b"a" * 16, b"new" * 5 + b"!", 0.0) == 8
    for key in CARDS:
        window.observe(key, CARDS[0], 0.0)
    assert len(window._links) == 3


@given(st.lists(st.tuples(st.floats(0, 50), st.integers(0, 5)), max_size=60))
def test_agrees_with_a_model_that_remembers_everything(steps: list[tuple[float, int]]) -> None:
    window = LinkWindow(100, keys_max=10, links_max=8)
    links: dict[int, tuple[float, int]] = {}
    now_s = 0.0
    for pause_s, card in steps:
        now_s += pause_s
        links = {other: link for other, link in links.items() if link[0] > now_s - 100}
        _, position = links.setdefault(card, (now_s, len(links) + 1))
        assert window.observe(b"a" * 16, CARDS[card], now_s) == position
