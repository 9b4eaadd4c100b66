"""Real names and email addresses from many countries are not mistaken for machine-generated ones."""

import pytest
from hypothesis import given, strategies as st

from fraud_detection.contacts import local_part, looks_random, odd_name, random_name, unlike_name

HONEST = [
    ("Mari Maasikas", "mari.maasikas@gmail.com"),
    ("Katrin Szczepańska", "kszczepanska1987@wp.pl"),
    ("Søren Ålander", "soren_a@telia.se"),
    ("Bartłomiej Król", "bartek.krol@wp.pl"),
    ("Li Wang", "li.w@example.com"),
    ("Rhys Llewellyn", "rl@example.com"),
    ("Siobhán O'Brien", "brien.siobhan+books@example.com"),
    ("Thomas Schwarz", "schwarz99@gmx.de"),
    ("Ng", "ng@example.com"),
    ("Ольга Кузнецова", "olga.k@mail.ru"),
    ("王伟", "wangwei1990@example.com"),
    ("Jane Roe", "+372 5555 5555"),
    ("Jane Roe", ""),
]


@pytest.mark.parametrize(("name", "contact"), HONEST)
def test_addresses_made_from_names_are_like_them(name: str, contact: str) -> None:
    assert not unlike_name(contact, name)
    assert not looks_random(contact, name)
    assert not odd_name(name)


@pytest.mark.parametrize(
    "local",
    [
        "bookworm", "nightowl1987", "sunshine", "tartu.library", "orders", "kassike", "schmidt.family", "kfz-werkstatt",
        "hr2dept", "web4you", "4kids", "haus12b", "postfach", "studio54", "weltschmerz", "sk8er", "room12library",
        "route66books", "grade5teacher", "ps118brooklyn", "blink182fan", "ttcfreiburg",
    ],
)  # fmt: skip
def test_nicknames_are_unlike_the_name_and_not_random(local: str) -> None:
    assert unlike_name(f"{local}@gmail.com", "Mari Maasikas")
    assert not looks_random(f"{local}@gmail.com", "Mari Maasikas")


@pytest.mark.parametrize("local", ["x7k2qp9d", "8f3jq0zz", "qwvxzplk", "a1b2c3d", "k4tplm.x9"])
@pytest.mark.parametrize("domain", ["gmail.com", "yahoo.co.uk", "mail.ru"])
def test_machine_generated_addresses_are_random(local: str, domain: str) -> None:
    assert looks_random(f"{local}@{domain}", "Mari Maasikas")


@pytest.mark.parametrize(
    "contact",
    [
        "dpdcnf87nu@privaterelay.appleid.com", "brims_vexed.0g@icloud.com", "t5s8fo2lk@mozmail.com",
        "amazon.h3x9k@aleeas.com", "books.x8k2q@passmail.com", "z8x3kq.w1@anonaddy.me", "ab12cde@leeds.ac.uk",
        "x7k2qp9d@mail.university.edu",
    ],
)  # fmt: skip
def test_relays_and_universities_give_honest_people_random_addresses(contact: str) -> None:
    assert not looks_random(contact, "Mari Maasikas")


@pytest.mark.parametrize("name", ["Mari 2", "x8fk2l qpw", "Xkcdqrwtz Plm"])
def test_odd_names(name: str) -> None:
    assert odd_name(name)


def test_random_names() -> None:
    assert random_name("7uicll 91vfmuv")
    assert not random_name("John Smith 3rd")
    assert not random_name("Raamatupood 24/7")


def test_the_local_part_is_before_the_tag() -> None:
    assert local_part(" Mari+Books@Example.com ") == "mari"
    assert local_part("+372 5555") == ""


@given(st.text(max_size=60), st.text(max_size=60))
def test_no_text_crashes_the_checks(contact: str, name: str) -> None:
    for result in (looks_random(contact, name), unlike_name(contact, name), odd_name(name)):
        assert result in {True, False}
