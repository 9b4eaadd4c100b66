"""Unicode is read without a question. Any other encoding is named by the owner, or confirmed from sample words."""

import io

import pytest

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.questions import Question, still_open
from bookstore.shop.book_lists.rows import UnclearListError
from bookstore.shop.book_lists.tables import read_tables
from bookstore.shop.books.imports import read_list
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import read, values

# This is longer than the part of a file that chardet examines by default.
ASCII_ROWS = "Kelp,Ann Reed\n" * 20_000


def question_about(data: bytes) -> Question:
    with pytest.raises(UnclearListError) as raised:
        read_list(io.BytesIO(data))
    (question,) = still_open(raised.value.guessed.questions)
    return question


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize(
    "title", ["é", "Łódź", "C+AGE-x ~{<:Ky~}", "Brontë <meta charset=koi8-r>", "THE CAFÉ’S MENU", "IRMÃ’S «MAÇÃ»"]
)
def test_unicode_is_read_without_a_question(title: str, encoding: str) -> None:
    assert values(read_list(io.BytesIO(f"Title,Price\n{title},9".encode(encoding))), "title") == [(title,)]


def test_ascii_that_is_padded_with_nul_is_text() -> None:
    assert values(read("Title,Price", "Kelp".ljust(400, "\0") + ",9"), "title") == [("Kelp",)]


@pytest.mark.parametrize(("encoding", "is_guess"), [("utf-8", False), ("cp1252", True)])
def test_a_single_accent_late_in_a_large_file_counts(encoding: str, is_guess: bool) -> None:
    found = read_tables(io.BytesIO(f"{ASCII_ROWS}Emma,Brontë\n".encode(encoding)))
    assert found.tables[0].rows[-1] == ["Emma", "Brontë"]
    assert bool(found.guessed_encoding) == is_guess


@pytest.mark.parametrize(
    ("title", "encoding"),
    [
        ("It’s Les Misérables", "cp1252"),
        ("Księgi Jakubowe i Śledztwo", "cp1250"),
        ("Война и мир", "cp1251"),
        ("Grüne Märchen", "cp850"),
        ("吾輩は猫である、こころ、坊っちゃん", "cp932"),
    ],
)
def test_another_encoding_is_a_question_whose_answer_reads_the_file(title: str, encoding: str) -> None:
    data = f"Title,Price\n{title},9\n".encode(encoding)
    question = question_about(data)
    assert title.rsplit(maxsplit=1)[-1] in question.reason
    (answer,) = question.answers()
    assert values(read_list(io.BytesIO(data), choices=answer), "title") == [(title,)]


@pytest.mark.parametrize("rows", ["Déjà Dead,Kathy Reichs,9", "The Snowman,Jo Nesbø,9\nUnmanned,José Marzán,9"])
def test_a_few_western_names_in_an_english_list_are_not_taken_for_another_language(rows: str) -> None:
    english = "The Long Way Home,Ann Reed,9\n" * 20
    (answer,) = question_about(f"Title,Author,Price\n{english}{rows}\n".encode("cp1252")).answers()
    assert answer.encoding == "cp1252"


def test_the_sample_words_show_a_rare_letter_after_many_common_ones() -> None:
    rows = "".join(f"Café{number},9\n" for number in range(50))
    assert "Café0, Brontë." in question_about(f"Title,Price\n{rows}Brontë,9\n".encode("cp1252")).reason


def test_a_stray_byte_in_utf8_is_never_imported_silently() -> None:
    data = "Title,Price\nRécit d'été,7\nLa F*e,8\n".encode().replace(b"*", b"\xc3")
    assert question_about(data).field == "encoding"
    with pytest.raises(InvalidInputError, match="line 3 is not valid utf-8"):
        read_tables(io.BytesIO(data), "utf-8")


@pytest.mark.parametrize(("encoding", "message"), [("gbk", "line 400,001 is not valid"), ("zip", "unknown encoding")])
def test_a_wrong_encoding_is_refused(encoding: str, message: str) -> None:
    with pytest.raises(InvalidInputError, match=message):
        read_tables(io.BytesIO(("书\n" * 400_000).encode("gbk") + b"\xff\xff"), encoding)


def test_accents_that_are_garbled_in_the_file_do_not_go_on_sale() -> None:
    found = read("Title,Author,Price", "Les MisÃ©rables,Hugo,9", "Jane Eyre,BrontÃ«,8")
    assert [(row.title, row.author) for row in found.rows] == [("Jane Eyre", "")]
    assert list(map(str, found.problems)) == [Containing("row 2, Title", "garbled")]
    assert found.notes == [Containing("Row 3, Author", "garbled")]


@pytest.mark.parametrize(
    "title",
    [
        "Ã–l und Salz",
        "Ã„pfel",
        "PÃ¥ spaning",
        "Kelpâ€",
        "Le goÃ»t",
        "Ã  la carte",
        "Å\x81Ã³dÅº",
        "Ð’Ð¾Ð¹Ð½Ð°",
        "Gr√ºne M√§rchen",
        "Only Â£5",
        "Café – Les MisÃ©rables",
        "Mis&Atilde;&copy;rables",
        "Ã\x96l und Salz",
    ],
)
def test_a_garbled_title_is_rejected_whatever_its_letters(title: str) -> None:
    found = read("Title,Price", f"{title},9")
    assert not found.rows
    assert list(map(str, found.problems)) == [Containing("row 2, Title", "garbled")]


@pytest.mark.parametrize("title", ["«A IRMÃ»", "“A IRMÃ”", "A MAÇÃ VERDE", "»Viel Spaß«", "L’ÉTÉ…", "МОЯ СІМ’Я"])
def test_correct_accents_beside_punctuation_are_not_taken_for_garbled_ones(title: str) -> None:
    assert values(read("Title,Price", f"{title},9"), "title") == [(title,)]


def test_control_characters_that_stand_for_windows_characters_are_read_as_those() -> None:
    found = read("Title,Author,Price", "Ma s\x9cur\x85,Ann O\x92Hara,9")
    assert values(found, "title", "author") == [("Ma sœur…", "Ann O’Hara")]


def test_the_marks_around_an_article_in_a_library_record_do_not_become_letters() -> None:
    assert not read("Title,Price", "\x98Der\x9c Hafen,9").rows


def test_a_stray_control_character_does_not_cost_the_description() -> None:
    found = read("Title,Price,Description", "Kelp,9,A sea\x02weed\tguide.\x9d")
    assert values(found, "description") == [("A seaweed guide.",)]


@pytest.mark.parametrize("english", ["Kelp and the Sea,9\n", "The Sailor’s Kelp and the Open Sea in the Winter,9\n"])
@pytest.mark.parametrize(("title", "encoding"), [("Война и мир", "cp1251"), ("Księgi Jakubowe i Śledztwo", "cp1250")])
def test_a_few_late_rows_decide_the_encoding(english: str, title: str, encoding: str) -> None:
    text = "Title,Price\n" + english * 20_000 + f"{title},9\n" * 3
    found = read_tables(io.BytesIO(text.encode(encoding)))
    assert found.tables[0].rows[-1] == [title, "9"]
