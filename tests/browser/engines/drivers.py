"""Starts Firefox and WebKit with a phone's screen. Playwright drives only its own builds, so this uses Selenium."""

import os
import shutil
import subprocess
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from selenium import webdriver
from selenium.webdriver.remote.webdriver import WebDriver

from tests.support.needs import skip_without

# What Safari's bars leave of an iPhone 13's screen.
WIDTH: Final = 390
HEIGHT: Final = 664


@contextmanager
def firefox(folder: Path) -> Iterator[WebDriver]:
    options = webdriver.FirefoxOptions()
    options.binary_location = _program("firefox", "firefox-esr", "firefox")
    (folder / "chrome").mkdir()
    # The toolbar would keep the window wider than a phone.
    (folder / "chrome/userChrome.css").write_text("* { min-width: 0 !important; }", encoding="utf-8")
    options.set_preference("toolkit.legacyUserProfileCustomizations.stylesheets", value=True)
    options.set_preference("datareporting.policy.dataSubmissionEnabled", value=False)
    for argument in ("--headless", "--profile", str(folder)):
        options.add_argument(argument)
    # With an explicit path, Selenium downloads no driver.
    service = webdriver.FirefoxService(_program("firefox", "geckodriver"))
    with webdriver.Firefox(options, service) as driver:
        _resize(driver)
        yield driver


@contextmanager
def webkit(folder: Path) -> Iterator[WebDriver]:
    program = _program("webkit", "WebKitWebDriver")
    for toolkit in ("gtk-3.0", "gtk-4.0"):
        (folder / toolkit).mkdir()
        # As in Firefox, the toolbar must shrink.
        (folder / toolkit / "gtk.css").write_text("* { min-width: 0; padding: 0; margin: 0; }", encoding="utf-8")
    with _display() as display:
        environment = {"DISPLAY": display, "GDK_BACKEND": "x11", "XDG_CONFIG_HOME": str(folder)}
        service = webdriver.WebKitGTKService(program, env=os.environ | environment)
        # Selenium's class for WebKit calls a deprecated part of Selenium.
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            driver = webdriver.WebKitGTK(service=service)
        with driver:
            _resize(driver)
            yield driver


@contextmanager
def _display() -> Iterator[str]:
    """Yields the name of a virtual screen, because WebKit has no headless mode."""
    command = [_program("webkit", "Xvfb"), "-displayfd", "1", "-nolisten", "tcp", "-screen", "0", "1600x1600x24"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout
            yield f":{int(server.stdout.readline())}"
        finally:
            server.terminate()


def _resize(driver: WebDriver) -> None:
    window = driver.get_window_size()
    width, height = driver.execute_script("return [innerWidth, innerHeight]")
    driver.set_window_size(window["width"] + WIDTH - width, window["height"] + HEIGHT - height)


def _program(need: str, *names: str) -> str:
    path = next(filter(None, map(shutil.which, names)), None)
    if path is None:
        skip_without(need, f"{names[-1]} is not installed")
    return path
