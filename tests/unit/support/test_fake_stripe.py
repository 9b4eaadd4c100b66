"""The fake Stripe is as strict as the tests of payments assume."""

import time
import typing
from concurrent.futures import ThreadPoolExecutor
from email.utils import parsedate_to_datetime

import httpx
import pytest
import stripe

from tests.support.fake_stripe import Entry, FakeStripe, Fault, NotPayable
from tests.support.waiting import eventually

DAY_S = 24 * 3600


@pytest.fixture
def fake():
    with FakeStripe() as fake:
        yield fake


@pytest.fixture
def api(fake):
    return fake.client().v1


def request(amount=1250, currency="gbp", **changes):
    price = {"currency": currency, "unit_amount": amount, "product_data": {"name": "Order <1>"}}
    return {
        "mode": "payment",
        "line_items": [{"quantity": 1, "price_data": price}],
        "success_url": "http://127.0.0.1/paid",
        "cancel_url": "http://127.0.0.1/back",
        "allowed_payment_method_types": ["card"],
        "adaptive_pricing": {"enabled": False},
        "metadata": {"order_id": "o1"},
        **changes,
    }


def paid_intent(fake, api):
    session = api.checkout.sessions.create(request())
    fake.pay(session.url)
    return api.checkout.sessions.retrieve(session.id).payment_intent


@pytest.mark.parametrize(
    ("parameters", "cause"),
    [
        (request(payment_method_types=["card"]), "unknown parameter: payment_method_types"),
        (request(mode="payments"), "Invalid mode"),
        (request(allowed_payment_method_types=["cards"]), r"Invalid allowed_payment_method_types\[0\]"),
        (request(adaptive_pricing={"enabled": "no"}), "not of type bool"),
        (request(line_items=[{"price_data": {"unit_amount": 100}}]), r"Missing.*\[currency\]"),
        (request(success_url="/paid"), "Not a valid URL"),
        (request(customer_email=""), "empty string"),
        (request(metadata={"note": "x" * 501}), "Metadata"),
        (request(12.5), "not of type int"),
        (request(29), "at least 0.30 GBP"),
        (request(49, "jpy"), "at least 50 JPY"),
        (request(10**12), "at most"),
        (request(1250, "isk"), "divisible by 100"),
        (request(1255, "kwd"), "divisible by 10"),
        (request(1250, "abc"), "Invalid currency"),
    ],
)
def test_a_wrong_request_is_refused(fake, api, parameters, cause):
    with pytest.raises(stripe.InvalidRequestError, match=cause):
        api.checkout.sessions.create(parameters)
    assert fake.sessions() == []


def test_expiry_is_bounded_by_the_clock_in_the_date_header(fake, api):
    fake.advance(DAY_S)
    for expires_at in (int(time.time()) + 35 * 60, fake.now() + 29 * 60, fake.now() + 2 * DAY_S):
        with pytest.raises(stripe.InvalidRequestError, match="expires_at") as refused:
            api.checkout.sessions.create(request(expires_at=expires_at))
    now = int(parsedate_to_datetime(refused.value.headers["Date"]).timestamp())
    assert api.checkout.sessions.create(request(expires_at=now + 35 * 60)).status == "open"


def test_paid_and_expired_exclude_each_other(fake, api):
    paid, expired, abandoned = (api.checkout.sessions.create(request()) for _ in range(3))
    fake.pay(paid.url)
    api.checkout.sessions.expire(expired.id)
    fake.begin_authentication(abandoned.url)
    fake.advance(DAY_S)

    for session in (paid, expired, abandoned):
        with pytest.raises(NotPayable):
            fake.pay(session.url)
        with pytest.raises(stripe.InvalidRequestError, match="can be expired"):
            api.checkout.sessions.expire(session.id)
    listed = api.checkout.sessions.list({"expand": ["data.payment_intent"]})
    assert [(s.status, s.payment_status, s.payment_intent and s.payment_intent.status) for s in listed] == [
        ("expired", "unpaid", "canceled"),
        ("expired", "unpaid", None),
        ("complete", "paid", "succeeded"),
    ]
    assert fake.ledger() == {"o1": Entry("gbp", [1250])}


def test_an_authentication_that_outlives_its_page_can_still_charge(fake, api):
    api.checkout.sessions.create(request())
    fake.begin_authentication("o1", outlives_page=True)
    fake.advance(DAY_S)
    fake.finish_authentication("o1")
    assert (fake.session("o1")["status"], fake.ledger()["o1"].paid) == ("expired", 1250)


def test_the_hosted_page_declines_and_then_takes_the_payment(fake, api):
    url = api.checkout.sessions.create(request(125_000, "isk")).url
    with httpx.Client(trust_env=False, verify=False, timeout=60) as browser:
        page = browser.get(url).text
        assert all(text in page for text in ("Order &lt;1&gt;", "1250 ISK", '<a href="http://127.0.0.1/back">Back'))
        assert "declined" in browser.post(url, data={"action": "decline"}).text
        assert fake.ledger() == {}
        assert browser.post(url, data={"action": "pay"}).headers["Location"] == "http://127.0.0.1/paid"
        assert "already been paid" in browser.post(url, data={"action": "pay"}).text
    assert fake.ledger()["o1"].payments == [125_000]


def test_refunds_never_exceed_the_payment_and_a_failed_one_does_not_count(fake, api):
    intent = paid_intent(fake, api)
    first = api.refunds.create({"payment_intent": intent, "amount": 1000})
    with pytest.raises(stripe.InvalidRequestError, match="greater than unrefunded"):
        api.refunds.create({"payment_intent": intent, "amount": 251})
    fake.refund_in_dashboard("o1")
    with pytest.raises(stripe.InvalidRequestError, match="already been refunded"):
        api.refunds.create({"payment_intent": intent})
    fake.fail_refund(first.id)

    assert fake.ledger() == {"o1": Entry("gbp", [1250], refunds=[250], failed_refunds=[1000])}
    pages = api.refunds.list({"payment_intent": intent, "limit": 1})
    assert [refund.status for refund in pages.auto_paging_iter()] == ["succeeded", "failed"]


def test_events_are_filtered_by_type_and_time_and_last_30_days(fake, api):
    paid_intent(fake, api)
    fake.advance(DAY_S)
    since = fake.now()
    fake.dispute("o1")

    def types(**filters):
        return [event.type for event in api.events.list({**filters, "limit": 2}).auto_paging_iter()]

    assert types(types=["checkout.session.completed"]) == ["checkout.session.completed"]
    assert types(created={"gte": since}) == ["charge.dispute.funds_withdrawn", "charge.dispute.created"]
    fake.advance(31 * DAY_S)
    assert types() == []


def test_a_key_replays_its_response_for_a_day_and_only_for_the_same_parameters(fake, api):
    def create(amount):
        return api.checkout.sessions.create(request(amount), {"idempotency_key": "k"}).id

    with pytest.raises(stripe.InvalidRequestError):
        create(1)
    first = create(1250)
    assert create(1250) == first
    with pytest.raises(stripe.IdempotencyError):
        create(1300)
    fake.advance(DAY_S)
    assert create(1250) != first


def test_a_key_in_use_is_a_conflict(fake, api):
    arguments = request(), {"idempotency_key": "k"}
    with ThreadPoolExecutor() as pool, fake.hold("sessions.create") as arrived:
        first = pool.submit(api.checkout.sessions.create, *arguments)
        assert arrived.wait(60)
        with pytest.raises(stripe.APIError) as conflict:
            api.checkout.sessions.create(*arguments)
    assert (conflict.value.http_status, conflict.value.error.code) == (409, "idempotency_key_in_use")
    assert api.checkout.sessions.create(*arguments).id == first.result().id


@pytest.mark.parametrize(
    ("fault", "error", "refunds", "is_stored"),
    [
        (Fault.TIMEOUT_BEFORE, stripe.APIConnectionError, 0, False),
        (Fault.TIMEOUT_AFTER, stripe.APIConnectionError, 1, False),
        (Fault.DROP_BEFORE, stripe.APIConnectionError, 0, False),
        (Fault.DROP_AFTER, stripe.APIConnectionError, 1, False),
        (Fault.ERROR_BEFORE, stripe.APIError, 0, True),
        (Fault.ERROR_AFTER, stripe.APIError, 1, True),
        (Fault.GARBAGE_AFTER, stripe.APIError, 1, False),
        (Fault.RATE_LIMIT, stripe.RateLimitError, 0, False),
    ],
)
def test_a_fault_has_its_effect_and_only_a_500_is_replayed(fake, api, *, fault, error, refunds, is_stored):
    arguments = {"payment_intent": paid_intent(fake, api), "amount": 100}, {"idempotency_key": "k"}
    fake.inject(fault, "refunds.create")
    with pytest.raises(error):
        fake.client(timeout_s=0.1 if "TIMEOUT" in fault.name else 60).v1.refunds.create(*arguments)
    eventually(lambda: fake.faults_injected[fault], "the request arrives")
    eventually(lambda: not refunds or fake.calls[-1].status, "the request is executed")
    assert len(fake.refunds()) == refunds

    if is_stored:
        with pytest.raises(stripe.APIError) as replay:
            api.refunds.create(*arguments)
        assert replay.value.headers["Idempotent-Replayed"] == "true"
    else:
        api.refunds.create(*arguments)
    assert len(fake.refunds()) == (refunds if is_stored else 1)


def test_a_wrong_key_a_revoked_key_and_an_outage_refuse_every_request(fake, api):
    with pytest.raises(stripe.AuthenticationError):
        fake.client(key="sk_test_other").v1.events.list()
    fake.is_key_revoked = True
    with pytest.raises(stripe.AuthenticationError):
        api.events.list()
    fake.is_down = True
    with pytest.raises(stripe.APIConnectionError):
        api.events.list()
    fake.heal()
    assert api.events.list().data == []


def test_every_object_matches_the_annotations_of_the_sdk(fake, api):
    fake.decline(api.checkout.sessions.create(request(client_reference_id="o2")).url)
    fake.begin_authentication("o2")
    fake.advance(DAY_S)
    fake.fail_refund(api.refunds.create({"payment_intent": paid_intent(fake, api)}).id)
    fake.dispute("o1")
    events = list(api.events.list().auto_paging_iter())
    items = [*events, *(event.data.object for event in events)]

    assert len({type(item) for item in items}) == 6
    for item in items:
        hints = {name: hint for name, hint in type(item).__annotations__.items() if name.islower() and name[0] != "_"}
        fields = item.to_dict()
        assert fields.keys() <= hints.keys()
        for name, hint in hints.items():
            assert fits(fields.get(name), hint), f"{item.object}.{name}"


def fits(value, hint):
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin is typing.Union:
        is_enumeration = any(typing.get_origin(argument) is typing.Literal for argument in arguments)
        return any(fits(value, argument) for argument in arguments if not (is_enumeration and argument is str))
    if origin is typing.Literal:
        return value in arguments
    if origin is list:
        return isinstance(value, list) and all(fits(item, arguments[0]) for item in value)
    return type(value) is (hint if hint in (str, int, bool, type(None)) else dict)
