"""The table of a book's attributes. Forms, flags, imports, exports, output and the REST API all follow from it."""

from typing import Final

import msgspec

from utils.domain.order import TITLE_LENGTH_MAX


class Attribute(msgspec.Struct, frozen=True, kw_only=True):
    label: str
    # The limit of a text in characters. With these limits, a book's details fit in one database value even if JSON must
    # escape every character.
    length_max: int | None = None
    # The comma-separated column headers that an import recognises, best first. An export writes the first.
    headers: str
    # The back office shows this text below the form field.
    hint: str = ""
    # Whether customers see the attribute, in the REST API and on the book's page.
    is_public: bool = False
    # Whether each copy of an edition has its own value.
    is_per_copy: bool = False


ATTRIBUTES: Final = {
    "title": Attribute(
        label="Title", length_max=TITLE_LENGTH_MAX, is_public=True,
        headers="""Title, book title, book name, title of book, product name, product title, item name, item title,
            titel, titre, titulo, pealkiri, corrected title, correct title, new title, artikelname, titolo"""),
    "author": Attribute(
        label="Author", length_max=200, is_public=True,
        headers="""Author, authors, author name, author names, writer, writers, by, written by, author 1, author 2,
            author 3, primary author, autor, autoren, autorid, verfasser, auteur, auteurs, autores, autore, autori,
            forfatter, kirjailija"""),
    "year": Attribute(
        label="Year", is_public=True,
        headers="""Year, published, publication year, year published, pub year, year of publication, publication date,
            date published, published date, pub date, date pub, publish date, release date, release year, jahr,
            erscheinungsjahr, veroffentlicht, annee, date de parution, publie, aasta, ilmumisaasta, publish year, ano,
            anno, jaar, publicado, pubblicato, gepubliceerd"""),
    "subjects": Attribute(
        label="Subjects", is_public=True, hint="Separate subjects with a semicolon.",
        headers="""Subjects, subject, subject 1, subject 2, subject 3, genre, genres, category, categories, topic,
            topics, tags, keywords, kategorie, kategorien, schlagworter, categorie, kategooria, zanr, categoria,
            categorias, genero, genere"""),
    "description": Attribute(
        label="Description", length_max=5_000, is_public=True,
        headers="""Description, blurb, synopsis, about the book, summary, about, beschreibung, resume, kirjeldus,
            descripcion, descrizione, beschrijving, descricao"""),
    "isbn": Attribute(
        label="ISBN", is_public=True, headers="ISBN, isbn 13, isbn 10, isbn no, isbn number, isbn code, isbn ean"),
    "sku": Attribute(
        label="SKU", length_max=64, is_per_copy=True, hint="Your own code for this item",
        headers="""SKU, seller sku, custom label sku, stock number, stock no, stock code, inventory number, item number,
            item no, article number, record number, dealer book id, book number, listing id, artikelnummer, tootekood,
            book no, stock ref, stock id"""),
    "format": Attribute(
        label="Format", length_max=60, is_public=True, hint="Such as Paperback",
        headers="""Format, binding, einband, reliure, koide, formato, encuadernacion, rilegatura, bindwijze,
            encadernacao"""),
    "condition": Attribute(
        label="Condition", length_max=200, is_public=True, is_per_copy=True,
        hint="Such as Used - Good. Empty means new.",
        headers="Condition, book condition, zustand, etat, seisukord, cond, condicion, condizioni, conditie, condicao"),
    "publisher": Attribute(
        label="Publisher", length_max=200, is_public=True,
        headers="""Publisher, publisher name, verlag, editeur, kirjastus, editorial, editore, uitgever, uitgeverij,
            editora, wydawnictwo, forlag, kustantaja"""),
    "language": Attribute(
        label="Language", length_max=60, is_public=True,
        headers="Language, languages, sprache, langue, keel, idioma, lingua, taal"),
    "location": Attribute(
        label="Shelf location", length_max=100, is_per_copy=True,
        hint="It is printed on packing slips, but not shown in your shop.",
        headers="""Location, shelf location, stock location, shelf, bin, standort, lagerort, regal, emplacement,
            asukoht, riiul, inventory location"""),
}  # fmt: skip


class AddedAttributes(msgspec.Struct, frozen=True, kw_only=True):
    """Declare the field of a new attribute here, as `name: str = ""`. Every struct that holds a book inherits it.

    Those structs declare the other attributes themselves, because their order is part of stored data: of a book's JSON,
    and of the digest by which an import recognises a list that it has already applied.
    """


# BookDetails stores the title only if it differs from the book's key, so the title needs separate handling.
DETAIL_FIELDS: Final = tuple(name for name in ATTRIBUTES if name != "title")
PUBLIC_FIELDS: Final = tuple(name for name, attribute in ATTRIBUTES.items() if attribute.is_public)
PER_COPY_FIELDS: Final = tuple(name for name, attribute in ATTRIBUTES.items() if attribute.is_per_copy)
# Each of these attributes is one line of free text, and needs no code of its own.
TEXT_FIELDS: Final = tuple(
    name for name in DETAIL_FIELDS if name not in ("author", "year", "subjects", "description", "isbn", "sku")
)
