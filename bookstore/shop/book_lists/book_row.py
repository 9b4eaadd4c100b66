"""What one row of a book list says about a book."""

from msgspec.structs import replace

from bookstore.shop.book_lists.counts import Counts
from utils.catalogue.attributes import AddedAttributes


class BookRow(AddedAttributes, frozen=True):
    """One parsed row. A field is None or empty if the file has no value for it."""

    row: int
    title: str = ""
    author: str = ""
    isbn: str = ""
    price_cents: int | None = None
    copies: int | None = None
    year: int | None = None
    subjects: tuple[str, ...] = ()
    description: str = ""
    # The book's id, if the file is this shop's own export.
    book_id: str = ""
    sku: str = ""
    format: str = ""
    condition: str = ""
    publisher: str = ""
    language: str = ""
    location: str = ""
    # A change of stock, such as a delivery. A row has either this field or `copies`.
    copies_added: int | None = None
    # The book's stock when this shop exported the file.
    copies_exported: int | None = None
    # False for a status such as draft, sold or archived.
    for_sale: bool | None = None
    # The fields whose values come from defaults rather than from the file.
    defaulted: tuple[str, ...] = ()
    # What `copies` means, if the file says so.
    counts: Counts | None = None
    # The count in the On hand column of this shop's export. It takes the place of `copies`.
    copies_on_hand: int | None = None
    # The title that release 2.0 gave this row, if it differs. `former_titles` says why it is needed.
    former_title: str = ""

    def as_former(self) -> "BookRow":
        """Returns the row as release 2.0 read it."""
        return replace(self, title=self.former_title, former_title="") if self.former_title else self
