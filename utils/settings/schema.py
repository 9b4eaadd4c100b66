"""The shop's settings, and the table from which their file and their forms follow.

The defaults describe the demonstration shop. Amounts include tax.
"""

import functools
import zlib
from typing import Final, Literal

import msgspec

from utils.domain import spelling
from utils.domain.delivery import DeliveryOption
from utils.domain.money import CURRENCY_CODE, SHIPPING_CENTS
from utils.domain.order import PaymentMethod, UnpaidLimits

# The newest version of the stored settings. A new field needs the next one, and a case in `format_version`.
SETTINGS_VERSION: Final = 5
# Among countries, this stands for all that are not listed.
EVERYWHERE: Final = "*"
TEXT_LENGTH_MAX: Final = 100_000
FEATURED_MAX: Final = 12
# Stripe accepts a lifetime of 30 minutes to 24 hours. The margins allow for a slow request and a skewed clock.
STRIPE_MINUTES_MIN: Final = 35
STRIPE_MINUTES_MAX: Final = 23 * 60


class Texts(msgspec.Struct, frozen=True):
    """Plain text with links (`utils.text.links`), in which an empty line starts a new paragraph."""

    terms: str = ""
    returns: str = ""
    privacy: str = ""
    about: str = ""
    legal_notice: str = ""


class Notice(msgspec.Struct, frozen=True):
    """What customers see before they order. The text is like those of `Texts`, and says what the image shows."""

    title: str = ""
    text: str = ""
    # A PNG file, or empty.
    image: bytes = b""

    @property
    def image_size(self) -> tuple[int, int]:
        return png_size(self.image)

    @property
    def image_version(self) -> str:
        return f"{zlib.crc32(self.image):08x}"


class Publisher(msgspec.Struct, frozen=True):
    name: str
    # The postal address, in lines.
    address: str
    # An email address or a web address.
    contact: str


@functools.lru_cache(maxsize=16_384)
def publisher_key(name: str) -> str:
    """Returns the same key for names that differ only in case, accents and punctuation."""
    return spelling.key(name) or name


def png_size(png: bytes) -> tuple[int, int]:
    """Returns the width and height in the file's header, or zeros for an empty file."""
    return int.from_bytes(png[16:20]), int.from_bytes(png[20:24])


class Tax(msgspec.Struct, frozen=True):
    """Rates are decimal numbers in text, such as "5.5". Countries are ISO 3166 alpha-2 codes."""

    # The standard rate. It is empty until the owner states one, which a shop needs to go live.
    percent: str = ""
    # The key EVERYWHERE holds the rate for the rest of the world, which excludes `home_country`.
    by_country: dict[str, str] = {}
    # The shop's tax number, as invoices print it.
    number: str = ""
    home_country: str = ""
    # A line that invoices print, such as the reason why they show no tax.
    note: str = ""

    @property
    def standard_percent(self) -> str:
        return self.percent or "0"

    def percent_for(self, country: str) -> str:
        """Returns the rate of a parcel. An empty `country` may be the home country, so it gets the standard rate."""
        is_abroad = country not in ("", self.home_country)
        unlisted = self.by_country.get(EVERYWHERE, self.standard_percent) if is_abroad else self.standard_percent
        return self.by_country.get(country, unlisted)


class Pause(msgspec.Struct, frozen=True):
    """While a pause is active, customers cannot place orders. The message is kept for the next pause."""

    active: bool = False
    message: str = ""


class Stripe(msgspec.Struct, frozen=True):
    # How long the customer has to pay.
    minutes: int = 35


class Prepayment(msgspec.Struct, frozen=True):
    account_holder: str
    iban: str = ""
    bic: str = ""
    # The account details in countries without IBANs, as free text.
    account: str = ""
    days: int = 7


class OnCollection(msgspec.Struct, frozen=True):
    days: int = 14


class ShopSettings(msgspec.Struct, frozen=True):
    name: str = "Bookstore"
    email: str = ""
    phone: str = ""
    # The postal address, in lines.
    address: str = ""
    # The storefront's public address, without a trailing slash.
    url: str = ""
    currency: str = CURRENCY_CODE
    # The language tag that decides what language customers read, and how amounts and dates are written.
    locale: str = "en"
    # An IANA name. If it is empty, commands use the machine's time zone, and email uses UTC.
    time_zone: str = ""
    texts: Texts = Texts()
    tax: Tax = msgspec.field(default_factory=Tax)
    delivery: tuple[DeliveryOption, ...] = tuple(
        DeliveryOption(name, (), cents) for name, cents in SHIPPING_CENTS.items()
    )
    stripe: Stripe | None = None
    prepayment: Prepayment | None = None
    on_collection: OnCollection | None = None
    unpaid_limits: UnpaidLimits = UnpaidLimits()
    pause: Pause = Pause()
    # A small PNG file, or empty. It is stored here so that it is replicated and backed up with the settings.
    logo: bytes = b""
    # A colour such as "#1f5c4d", or empty for the default.
    accent: str = ""
    welcome: str = ""
    opening_hours: str = ""
    # The ids of the books at the top of the home page. `preview_settings` replaces other names of books with ids.
    featured: tuple[str, ...] = ()
    notice: Notice = Notice()
    publishers: tuple[Publisher, ...] = ()
    # The shop sets the last two fields itself, so no file or form has them.
    # True in a live shop that has no payment method.
    stays_live: bool = False
    # True from a live shop's restore or loss of data until the owner confirms that its stock and orders are right.
    is_catching_up: bool = False

    def publisher_named(self, name: str) -> Publisher | None:
        key = publisher_key(name)
        return next((each for each in self.publishers if publisher_key(each.name) == key), None)

    def kept_live(self) -> "ShopSettings":
        """Returns these settings for a shop that is live, with or without a payment method."""
        return msgspec.structs.replace(self, stays_live=not self.real_payment_methods)

    @property
    def format_version(self) -> int:
        """The oldest stored format that holds these settings, so that older nodes can read them during an upgrade."""
        if self.tax.note:
            return 5
        has_flat_price = any(option.flat_from_cents is not None for option in self.delivery)
        if has_flat_price or self.notice != Notice() or self.publishers:
            return 4
        storefront = (self.logo, self.accent, self.welcome, self.opening_hours, self.featured)
        if any((*storefront, self.texts.about, self.texts.legal_notice, *(option.time for option in self.delivery))):
            return 3
        if self.tax.number or self.tax.home_country or EVERYWHERE in self.tax.by_country or self.pause != Pause():
            return 2
        return 1

    @property
    def real_payment_methods(self) -> tuple[PaymentMethod, ...]:
        real = {
            PaymentMethod.STRIPE: self.stripe,
            PaymentMethod.PREPAYMENT: self.prepayment,
            PaymentMethod.ON_COLLECTION: self.on_collection,
        }
        return tuple(method for method, details in real.items() if details is not None)

    @property
    def is_live(self) -> bool:
        """A shop goes live with its first real payment method, and stays live for good."""
        return self.stays_live or bool(self.real_payment_methods)

    @property
    def payment_methods(self) -> tuple[PaymentMethod, ...]:
        """The methods that the shop accepts. A live shop refuses the simulated ones, so it may have none."""
        return self.real_payment_methods if self.is_live else (PaymentMethod.CARD, PaymentMethod.BANK_TRANSFER)

    @property
    def is_paused(self) -> bool:
        """Whether the shop refuses online orders. Customers are told of a pause, whatever the cause."""
        return self.pause.active or self.is_catching_up or not self.payment_methods

    @property
    def pause_message(self) -> str:
        """The owner's message may be from an earlier holiday, so only the owner's own pause shows it."""
        return self.pause.message if self.pause.active else ""

    @property
    def pause_notice(self) -> str:
        """The English text for customers while the shop `is_paused`."""
        return f"Online orders are paused.\n{self.pause_message}".strip()

    @property
    def logo_size(self) -> tuple[int, int]:
        return png_size(self.logo)

    @property
    def brand_version(self) -> str:
        """Changes with the logo and the accent colour, so that browsers can cache what is derived from them."""
        return f"{zlib.crc32(self.logo + self.accent.encode()):08x}"


DEMONSTRATION: Final = ShopSettings()


class Setting(msgspec.Struct, frozen=True):
    label: str
    # The kind selects the parser and the form control. Only a delivery option can have an amount.
    kind: Literal[
        "line", "lines", "email", "phone", "url", "currency", "locale", "time_zone", "country", "countries", "amount",
        "percent", "whole_number", "boolean", "iban", "bic", "colour", "image", "graphic", "contact", "books", "table",
    ] = "line"  # fmt: skip
    hint: str = ""
    # The range of a whole number. The maximum also limits the characters of a line or of lines, or counts books.
    minimum: int = 1
    maximum: int = 100
    # Whether its table is invalid without it.
    is_required: bool = False
    # In a form, neighbouring narrow fields share a row, and a field for lines is `rows` high.
    is_narrow: bool = False
    rows: int = 3
    # The form that shows a key of the top level. A table is in one form as a whole.
    section: Literal["details", "storefront", "delivery"] = "details"


_policy = functools.partial(Setting, kind="lines", maximum=TEXT_LENGTH_MAX, rows=6)

# The keys are those of the file, in the order of the forms. The last part of a key names its field in a struct above.
SETTINGS: Final = {
    "name": Setting("Shop name"),
    "email": Setting(
        "Email address", "email", "Customers reply to it, and new orders are announced there.", is_narrow=True
    ),
    "phone": Setting("Phone", "phone", "Optional.", is_narrow=True),
    "address": Setting("Postal address", "lines", maximum=500),
    "url": Setting("Web address", "url", "Where customers find your shop, such as https://books.example.com."),
    "currency": Setting(
        "Currency",
        "currency",
        "Choose it before you add books, because prices are never converted.",
        section="delivery",
    ),
    "locale": Setting(
        "Language and formats",
        "locale",
        "German, French and Spanish are model-translated. With any other language, customers read English.",
    ),
    "time_zone": Setting("Time zone", "time_zone", "Type a large city near you, and pick it from the list."),
    "accent": Setting(
        "Accent colour",
        "colour",
        "Optional. For buttons and links, such as #1f5c4d. It is made darker or lighter where text needs contrast.",
        section="storefront",
    ),
    "welcome": Setting(
        "Welcome text",
        "lines",
        "Optional. A few sentences at the top of the home page, up to 1,000 characters.",
        maximum=1000,
        rows=4,
        section="storefront",
    ),
    "featured": Setting(
        "Featured books",
        "books",
        f"Optional. Up to {FEATURED_MAX} books for the home page, one in each line, by ISBN, SKU, id or title.",
        maximum=FEATURED_MAX,
        rows=6,
        section="storefront",
    ),
    "opening_hours": Setting(
        "Opening hours", "lines", "Optional. They appear at the foot of every page.", maximum=500, section="storefront"
    ),
    # It is the last key of the top level, because an export writes the image into one long line.
    "logo": Setting(
        "Logo",
        "image",
        "A PNG, JPEG or WebP image of up to 30 MB. It is scaled down for your pages, emails, slips and invoices.",
        section="storefront",
    ),
    "texts.terms": _policy(
        "Terms of sale", hint="Customers accept them when they order. You need them to go live.", rows=10
    ),
    "texts.returns": _policy("Returns policy"),
    "texts.privacy": _policy("Privacy policy"),
    "texts.legal_notice": _policy(
        "Legal notice", hint="Who runs the shop. Some countries require it, such as Germany (Impressum)."
    ),
    "texts.about": _policy("About us"),
    "notice.title": Setting("Title of the notice", hint="For example: Your legal guarantee"),
    "notice.text": Setting(
        "Text of the notice",
        "lines",
        "With an image, write here all that it says, for customers who cannot read it.",
        maximum=5000,
        rows=5,
    ),
    "notice.image": Setting(
        "Image of the notice",
        "graphic",
        "Optional. A PNG, JPEG or WebP image, at least 600 pixels on its longer side. It is never cropped.",
    ),
    "publishers": Setting("Publishers", "table"),
    "publishers.name": Setting("Name", is_required=True, maximum=500),
    "publishers.address": Setting("Postal address", "lines", maximum=500, is_required=True, is_narrow=True),
    "publishers.contact": Setting("Email or web address", "contact", is_required=True, is_narrow=True),
    "tax.percent": Setting(
        "Standard rate (%)",
        "percent",
        "It applies to sales in your shop, and to parcels that have no other rate. Enter 0 if you charge no tax.",
    ),
    "tax.number": Setting("Tax number", hint="Invoices show it, such as: VAT GB123456789"),
    "tax.note": Setting(
        "Note on invoices", hint="Optional. For example, the reason why you charge no tax.", maximum=200
    ),
    "tax.home_country": Setting(
        "Home country",
        "country",
        "The setup guide checks the rules of this country. If it is empty, your address decides.",
    ),
    "delivery": Setting("Delivery", "table"),
    "delivery.name": Setting("Name", is_required=True),
    "delivery.countries": Setting(
        "Countries", "countries", "Separate them with commas, such as: United Kingdom, Ireland"
    ),
    "delivery.price": Setting("Price", "amount", "Includes the first book.", is_narrow=True),
    "delivery.each_further_book": Setting("Each further book", "amount", "Optional.", is_narrow=True),
    "delivery.free_from": Setting("Free from", "amount", "Optional. The books’ total.", is_narrow=True),
    "delivery.time": Setting("Delivery time", hint="Optional. For example: 2–4 working days", maximum=60),
    "delivery.flat_from": Setting("Flat price from", "amount", "Optional. The books’ total.", is_narrow=True),
    "delivery.flat_price": Setting("Flat price", "amount", "For orders from that total.", is_narrow=True),
    "delivery.collect": Setting("Collection in the shop", "boolean"),
    "payment.stripe": Setting(
        "Card, through Stripe",
        "table",
        "Customers pay on Stripe’s page. Your Stripe key is set on the shop’s server, not here.",
    ),
    "payment.stripe.minutes": Setting(
        "Minutes to pay",
        "whole_number",
        "The books are reserved for this long.",
        STRIPE_MINUTES_MIN,
        STRIPE_MINUTES_MAX,
    ),
    "payment.prepayment": Setting("Bank transfer", "table", "You mark an order as paid when the money arrives."),
    "payment.prepayment.account_holder": Setting("Account holder", is_required=True),
    "payment.prepayment.iban": Setting("IBAN", "iban", is_narrow=True),
    "payment.prepayment.bic": Setting("BIC", "bic", "Optional.", is_narrow=True),
    "payment.prepayment.account": Setting(
        "Other account details",
        "lines",
        "Instead of an IBAN, such as a sort code and an account number.",
        maximum=500,
        rows=2,
    ),
    "payment.prepayment.days": Setting("Days to pay", "whole_number", maximum=365),
    "payment.onCollection": Setting(
        "Pay on collection", "table", "It needs a delivery option for collection in the shop."
    ),
    "payment.onCollection.days": Setting("Days to collect", "whole_number", maximum=365),
    "limits.per_contact": Setting("For one customer", "whole_number", maximum=10**6, is_narrow=True),
    "limits.per_client_address": Setting("For one network address", "whole_number", maximum=10**6, is_narrow=True),
    "limits.in_total": Setting("For the whole shop", "whole_number", maximum=10**6, is_narrow=True),
    "pause.active": Setting("Pause online orders", "boolean", "The pause lasts until you untick this box."),
    "pause.message": Setting(
        "Message for customers", "lines", "Optional. For example: We are on holiday until 14 August.", maximum=500
    ),
}
NEEDED_LIVE: Final = ("name", "address", "email", "url", "delivery", "texts.terms")


def settings_in(table: str) -> dict[str, Setting]:
    """Returns the single values of one table, such as "texts", by their keys within it. The top level is ""."""
    rows = ((*key.rpartition("."), setting) for key, setting in SETTINGS.items() if setting.kind != "table")
    return {key: setting for parent, _, key, setting in rows if parent == table}
