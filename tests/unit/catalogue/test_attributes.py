"""Checks the declarations that cannot be derived from the table of attributes."""

from pathlib import Path

import pytest
import yaml

from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.books.catalogue import EDITABLE, BookFields
from utils.catalogue import CatalogueBook
from utils.catalogue.attributes import ATTRIBUTES, PUBLIC_FIELDS, TEXT_FIELDS, AddedAttributes
from utils.catalogue.details import BookDetails


@pytest.mark.parametrize("struct", [BookDetails, CatalogueBook, BookRow])
def test_every_struct_that_holds_a_book_has_a_field_for_each_attribute(struct: type[AddedAttributes]) -> None:
    assert issubclass(struct, AddedAttributes)
    assert ATTRIBUTES.keys() <= set(struct.__struct_fields__)


def test_the_type_checker_knows_every_editable_field() -> None:
    assert BookFields.__annotations__.keys() == set(EDITABLE)


def test_every_text_has_a_limit() -> None:
    assert [name for name in TEXT_FIELDS if not ATTRIBUTES[name].length_max] == []


def test_the_openapi_file_describes_exactly_the_public_attributes() -> None:
    api = yaml.safe_load((Path(__file__).parents[3] / "utils/api/bookstore.yaml").read_bytes())
    described = api["components"]["schemas"]["ShelfBook"]["properties"]
    assert described.keys() & ATTRIBUTES.keys() == set(PUBLIC_FIELDS)
