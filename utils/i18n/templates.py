"""Jinja templates that translate their texts into the current language."""

from typing import Any

import jinja2

from utils.i18n.translation import current_translations


def environment_for(package: str, *, autoescape: bool = True, **options: Any) -> jinja2.Environment:
    """Returns the package's templates, in which an undefined name is an error. Only plain text needs no escaping."""
    loader = jinja2.PackageLoader(package)
    undefined = jinja2.StrictUndefined
    environment = jinja2.Environment(loader=loader, autoescape=autoescape, undefined=undefined, **options)  # noqa: S701
    _install(environment)
    return environment


def _install(environment: jinja2.Environment) -> None:
    """Gives templates `_`, `pgettext` and `ngettext`. If the environment escapes, so do their placeholders."""
    environment.add_extension("jinja2.ext.i18n")
    extended: Any = environment
    extended.install_gettext_callables(
        lambda *arguments: current_translations().gettext(*arguments),
        lambda *arguments: current_translations().ngettext(*arguments),
        newstyle=True,
        pgettext=lambda *arguments: current_translations().pgettext(*arguments),
    )
