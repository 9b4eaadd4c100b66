"""A person's actions in a browser that Selenium drives. Elements are named by CSS selectors."""

from collections.abc import Callable
from typing import Final

from selenium.common.exceptions import TimeoutException, WebDriverException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.wait import WebDriverWait

from tests.support.chromium import SAVES_SCREENSHOTS, SCREENSHOTS, TIMEOUT_MS

_IS_ON_SCREEN: Final = """
    const { top, bottom } = arguments[0].getBoundingClientRect();
    return top >= 0 && bottom <= innerHeight;
"""


class Phone:
    def __init__(self, driver: WebDriver, name: str) -> None:
        self.driver = driver
        self.name = name

    def find(self, selector: str) -> WebElement:
        return self.driver.find_element(By.CSS_SELECTOR, selector)

    def tap(self, selector: str) -> None:
        self._reach(selector).click()

    def type(self, selector: str, text: str) -> None:
        self._reach(selector).send_keys(text)

    def reads(self, selector: str, text: str) -> None:
        """Waits until the element shows the text, anywhere on the page."""
        self._wait(lambda: text in self.find(selector).text, f"{selector} says {text!r}")

    def sees(self, selector: str, text: str) -> None:
        """Also waits until the whole element is on the screen."""
        self.reads(selector, text)
        self._wait(lambda: self.driver.execute_script(_IS_ON_SCREEN, self.find(selector)), f"{selector} is in view")

    def save_screenshot(self, name: str) -> None:
        if SAVES_SCREENSHOTS:
            SCREENSHOTS.mkdir(parents=True, exist_ok=True)
            # WebKit's picture may otherwise be of an earlier frame.
            self.driver.execute_async_script("requestAnimationFrame(() => requestAnimationFrame(arguments[0]))")
            self.driver.save_screenshot(SCREENSHOTS / f"{self.name}-{name}.png")

    def _reach(self, selector: str) -> WebElement:
        def is_usable() -> bool:
            element = self.find(selector)
            is_loaded = self.driver.execute_script("return document.readyState") == "complete"
            return is_loaded and element.is_displayed() and element.is_enabled()

        self._wait(is_usable, f"{selector} can be used")
        element = self.find(selector)
        # At the edge of the screen, the basket's bar would cover it.
        self.driver.execute_script("arguments[0].scrollIntoView({ block: 'center' })", element)
        return element

    def _wait(self, condition: Callable[[], bool], what: str) -> None:
        # Each driver has its own errors for a page that is being replaced.
        wait = WebDriverWait(self.driver, TIMEOUT_MS / 1_000, ignored_exceptions=[WebDriverException])
        try:
            wait.until(lambda _driver: condition())
        except TimeoutException:
            raise AssertionError(f"Expected that {what}. The page says:\n{self.find('body').text}") from None
