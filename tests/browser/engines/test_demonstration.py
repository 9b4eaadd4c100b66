"""Uses the demonstration and the lab in Firefox and WebKit, with fakes behind their pages."""

import pytest
from selenium.webdriver import Keys

from tests.browser.engines.phone import Phone
from tests.browser.lab_page.conftest import trace
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.frontend.serving import served
from tests.support.lab import scenes
from tests.support.lab.fake_lab import FakeLab, lab

__all__ = ["lab", "trace"]

# Not in CI: it needs Firefox or WebKit, which CI does not install.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.timeout(600)]


def test_the_demonstration_groups_a_card_and_scrolls_to_its_result(
    phone: Phone, request: pytest.FixtureRequest
) -> None:
    shop = FakeOrchestrator()
    shop.start()
    request.addfinalizer(shop.stop)
    shop.may_complete.set()
    with served(shop.port) as server:
        phone.driver.get(f"http://127.0.0.1:{server.port}/")
        phone.tap("[data-summary=payment]")
        # The page moves the caret while a key is handled, which engines may treat differently.
        number = phone.find("#card-number")
        number.send_keys(Keys.END, Keys.BACKSPACE * 8, "23456789", Keys.LEFT * 4, Keys.BACKSPACE, "0", Keys.DELETE, "0")
        assert number.get_property("value") == "4111 1111 2340 0789"
        phone.tap("#terms")
        phone.tap("#submit-button")
        phone.reads("[data-cy=suggested-books]", "Dune")
        phone.save_screenshot("demonstration")
        phone.sees("[data-cy=alert-success]", "Order completed successfully!")


def test_the_lab_shows_its_nodes_and_accepts_a_command(phone: Phone, lab: FakeLab) -> None:
    lab.put(scenes.scene())
    lab.record(scenes.beginning())
    phone.driver.get(lab.url)
    phone.reads(f"#{scenes.OLD} .role", "leader, term 4")
    assert not phone.find("#old-browser").is_displayed()
    phone.save_screenshot("lab")
    # The lab refuses a command whose Origin header is wrong, and browsers differ in what they send.
    phone.driver.execute_async_script("import('./js/page.js').then((page) => page.post('heal')).then(arguments[0])")
    assert phone.find("#problem").text == ""
