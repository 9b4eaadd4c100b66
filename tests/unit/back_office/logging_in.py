"""Sets a password and logs in, as a browser does."""

from tests.support.back_office.local_office import LocalOffice, Page

PASSWORD = "correct horse battery"
ACTIVITY = "/office/activity/"


def open_link(office: LocalOffice) -> Page:
    return office.get(f"/office/password/{office.store.new_link()}")


def set_password(office: LocalOffice, page: Page | None = None, password: str = PASSWORD) -> Page:
    return office.submit(page or open_link(office), "Set password", password=password, repeated=password)


def new_browser(office: LocalOffice, address: str = "127.0.0.1") -> None:
    office.client = office.app.test_client()
    office.client.environ_base["REMOTE_ADDR"] = address


def log_in(office: LocalOffice, password: str = PASSWORD, **fields: str) -> Page:
    return office.submit(office.get(ACTIVITY), "Log in", password=password, **fields)


def is_logged_in(office: LocalOffice) -> bool:
    return office.get(ACTIVITY).path == ACTIVITY
