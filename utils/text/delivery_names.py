"""Translates the names of the default delivery options, which the owner has not written."""

from utils.i18n.translation import pgettext


def delivery_label(name: str) -> str:
    """Returns what a customer reads for an option's name. Requests and orders keep the name itself."""
    defaults = {
        "Standard": pgettext("delivery option", "Standard"),
        "Express": pgettext("delivery option", "Express"),
        "Next-Day": pgettext("delivery option", "Next-Day"),
    }
    return defaults.get(name, name)
