import pytest

from tests.support.wording import GAP_MAX, Containing


@pytest.mark.parametrize(
    ("text", "is_equal"),
    [
        ("Of “Kelp”,\nthere are 4 (€1.50) left.", True),
        ("Of “Kelp”, there are 14 left.", False),
        ("Of “Kelp”, there are 40 left.", False),
        ("There are 4 of “Kelp” left.", False),
        (f"“Kelp”{' ' * (GAP_MAX + 1)}4 left", False),
        (None, False),
    ],
)
def test_a_text_must_have_each_whole_fact_soon_after_the_one_before(text: str | None, is_equal: bool) -> None:
    assert (text == Containing("“Kelp”", "4", "left")) is is_equal
