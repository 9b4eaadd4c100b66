"""Generates names, addresses and cards for fraud_behaviours.py, independently of the fraud rules."""

import random
import string
from dataclasses import dataclass, replace
from typing import Final, Self

from utils.domain.order import Address, Customer
from utils.domain.spelling import without_accents

FIRST_NAMES: Final = (
    "Mari", "Jaan", "Liis", "Kaarel", "Anna", "Peter", "Maria", "Thomas", "Laura", "Juhan", "Katrin", "Olga", "Sergei",
    "Ivan", "Emma", "Noah", "Sofia", "Lukas", "Marta", "Piotr", "Zofia", "Krzysztof", "Ngozi", "Chidi", "Wei", "Li Na",
    "Hiroshi", "Yuki", "Fatima", "Omar", "José", "Lucía", "François", "Chloé", "Søren", "Åsa", "Björn", "Siobhán", "Ng",
    "Rhys", "Bartłomiej", "Ülle", "Õnne", "Kristjan", "Aleksandr", "Tuuli", "Mihkel", "Eva", "David", "Sarah",
)  # fmt: skip
LAST_NAMES: Final = (
    "Maasikas", "Tamm", "Saar", "Sepp", "Kask", "Mägi", "Kukk", "Rebane", "Smith", "Jones", "Müller", "Schmidt",
    "Schwarz", "Lindström", "Virtanen", "Korhonen", "Nowak", "Wiśniewski", "Szczepański", "Ivanov", "Petrova", "Okafor",
    "Wang", "Nguyen", "Tanaka", "Haddad", "García", "Fernández", "Dubois", "Lefèvre", "Rossi", "Jensen", "O'Brien",
    "Llewellyn", "van Dijk", "Kowalczyk", "Schwartz", "Kuznetsova", "Berg", "Hirsch",
)  # fmt: skip
NICKNAMES: Final = (
    "bookworm", "nightowl", "kassike", "sunshine", "readalot", "papercut", "inkblot", "teadrinker", "wanderer",
    "karuott", "moonchild", "bibliofiil", "lumepall", "greycat", "oldoak", "sk8er", "gr8reader", "2cool4school",
    "b00kfan",
)  # fmt: skip
# Words that appear in family and company email addresses.
SHARED: Final = (
    "family", "familie", "pere", "famille", "werkstatt", "kfz-service", "office24", "hr2dept", "buchhaltung",
    "b2b.sales", "einkauf", "studio54", "team7", "gmbh", "web4you", "postfach", "haus12b", "4kids", "praxis", "info",
)  # fmt: skip
STREETS: Final = (
    "Narva mnt", "Riia", "Lai", "Pikk", "Kalevi", "Tähe", "Main Street", "High Street", "Hauptstrasse",
    "Mannerheimintie", "Storgatan", "Rue de la Paix", "Via Roma", "Calle Mayor", "Marszałkowska", "Station Road",
)  # fmt: skip
# Each entry is a country, one of its languages, and its postal code format.
COUNTRIES: Final = (
    ("EE", "et-EE", "#####"), ("EE", "et-EE", "#####"), ("EE", "ru-EE", "#####"), ("FI", "fi-FI", "#####"),
    ("DE", "de-DE", "#####"), ("SE", "sv-SE", "#####"), ("LV", "lv-LV", "####"), ("FR", "fr-FR", "#####"),
    ("PL", "pl-PL", "##-###"), ("ES", "es-ES", "#####"), ("US", "en-US", "#####"), ("NL", "nl-NL", "#### AB"),
)  # fmt: skip
FREE_MAIL: Final = (
    "gmail.com", "gmail.com", "gmail.com", "outlook.com", "hotmail.com", "yahoo.com", "mail.ru", "zoho.eu",
)  # fmt: skip
LOCAL_MAIL: Final = ("mail.ee", "hot.ee", "gmx.de", "elisa.fi", "wp.pl", "orange.fr", "telia.se")
# The domains of the best-known disposable email providers. The last two domains represent new providers, which few
# blocklists include.
DISPOSABLE_MAIL: Final = (
    "mailinator.com", "yopmail.com", "guerrillamail.com", "temp-mail.org", "10minutemail.com", "sharklasers.com",
    "trashmail.com", "getnada.com", "tempmail.com", "maildrop.cc", "throwawaymail.com", "dispostable.com",
    "gone-tomorrow.net", "nosuchmail.cc",
)  # fmt: skip


@dataclass(frozen=True)
class Person:
    """`language` is the browser's language tag."""

    customer: Customer
    home: Address
    language: str
    card: str

    def with_contact(self, contact: str) -> Self:
        return replace(self, customer=Customer(self.customer.name, contact))


def plain(text: str) -> str:
    return "".join(character for character in without_accents(text).lower() if character in string.ascii_lowercase)


class People:
    """Draws all random values from `rng`, so that a seed always gives the same people."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng

    def name(self) -> str:
        return f"{self._rng.choice(FIRST_NAMES)} {self._rng.choice(LAST_NAMES)}"

    def digits(self, count: int) -> str:
        return "".join(self._rng.choices(string.digits, k=count))

    def address(self, country: str, form: str) -> Address:
        code = "".join(self._rng.choice("123456789") if character == "#" else character for character in form)
        street = f"{self._rng.choice(STREETS)} {self._rng.randint(1, 180)}"
        if self._rng.random() < 0.5:
            street += f"-{self._rng.randint(1, 90)}"
        return Address(street, self._rng.choice(("Tartu", "Tallinn", "Springfield", "Neustadt")), "", code, country)

    def own_mail(self, name: str) -> str:
        """Returns a personal email address, usually derived from `name`."""
        rng = self._rng
        words = [plain(word) for word in name.split()]
        first, last = words[0] or "x", words[-1] or "y"
        number = rng.choice(("", "", "", self.digits(1), self.digits(2), str(rng.randint(1950, 2010))))
        how = rng.random()
        if how < 0.78:
            forms = (
                f"{first}.{last}", f"{first}{last}", f"{first[0]}{last}",
                f"{last}.{first}", f"{first}_{last[0]}", first,
            )  # fmt: skip
            local = rng.choice(forms) + number
        elif how < 0.90:
            local = rng.choice(NICKNAMES) + number
        elif how < 0.94:
            local = first[0] + last[0] + number
        elif how < 0.97:
            # A few honest customers choose a random-looking address.
            return f"{self.random_word(rng.randint(7, 11))}@{rng.choice(FREE_MAIL)}"
        else:
            return f"{self.random_word(10)}@privaterelay.appleid.com"
        return f"{local}@{rng.choice(FREE_MAIL + LOCAL_MAIL)}"

    def shared_mail(self) -> str:
        """Returns the email address of a family or firm, such as schmidt.family@gmail.com."""
        word = self._rng.choice(SHARED)
        name = plain(self._rng.choice(LAST_NAMES))
        local = self._rng.choice((word, f"{name}.{word}", f"{word}.{name}"))
        own = (f"{name}.example.com", f"{name}-shop.example.org")
        return f"{local}@{self._rng.choice((*FREE_MAIL, *LOCAL_MAIL, *own))}"

    def random_word(self, length: int) -> str:
        return "".join(self._rng.choices(string.ascii_lowercase + string.digits, k=length))

    def card(self) -> str:
        return self._rng.choice("45") + self.digits(15)

    def account(self, country: str) -> str:
        return country + self.digits(18)

    def person(self) -> Person:
        rng = self._rng
        country, language, form = rng.choice(COUNTRIES)
        # Many browsers use American English in any country, and some people live abroad.
        how = rng.random()
        if how < 0.15:
            language = "en-US"
        elif how < 0.20:
            language = rng.choice(COUNTRIES)[1]
        elif how < 0.30:
            language = language.partition("-")[0]
        name = self.name()
        if rng.random() < 0.01:
            name = rng.choice(("X Æ A-12", "Studio 54", "John Smith 3rd", "Raamatupood 24/7", "N. N."))
        contact = f"+372 5{self.digits(7)}" if rng.random() < 0.06 else self.own_mail(name)
        return Person(Customer(name, contact), self.address(country, form), language, self.card())
