"""The API description and the application agree on operations, fields, limits and errors."""

import re
from typing import Any

import pytest
from jsonschema import Draft202012Validator

from bookstore.shop.extensions.orchestrator.customers.cancellation import cancel_route
from orchestrator.api.current_request import WAIT_S_MAX
from orchestrator.api.schemas import parse_checkout
from orchestrator.app import create_app
from orchestrator.catalogue import discovery
from orchestrator.model.problems import Problem, RequestInvalid
from orchestrator.routes import Routes
from orchestrator.storefront.covers import cover_images
from orchestrator.web.edge import BODY_BYTES_MAX
from orchestrator.web.json_body import decode_object
from tests.support.orchestrator.api import API, FILE, METHODS, operations, resolve, schema
from tests.support.orchestrator.fakes import body
from utils.domain.money import SHIPPING_CENTS
from utils.domain.order import ITEMS_MAX, QUANTITY_MAX, TEXT_LENGTH_MAX, TITLE_LENGTH_MAX

CHECKOUT = API["components"]["schemas"]["CheckoutRequest"]


def test_the_application_has_the_described_operations_and_no_others() -> None:
    covers = cover_images(None, None)
    routes = Routes(None, None, None, None, None, finder=None)
    app = create_app(routes, covers, cancel_route(routes, None), cors_origins=())
    served = {
        (method.lower(), re.sub(r"<(?:\w+:)?(\w+)>", lambda name: f"{{{_camel(name[1])}}}", str(rule)))
        for rule in app.url_map.iter_rules()
        for method in rule.methods or ()
        if method.lower() in METHODS
    }
    assert served == operations()


def test_every_reference_resolves_and_every_schema_is_valid() -> None:
    assert API["openapi"].startswith("3.1")
    for name in API["components"]["schemas"]:
        Draft202012Validator.check_schema(API["components"]["schemas"][name])
    references = re.findall(r"\$ref: \"(#/[^\"]+)\"", FILE.read_text())
    assert references
    assert all(resolve({"$ref": reference}) for reference in references)


def test_the_description_avoids_what_stops_client_generators() -> None:
    description = FILE.read_text()
    assert re.findall(r"#/components/\w+/\w+/.*", description) == [], "give the schema a name, and refer to that"
    # OpenAPI Generator ignores a constant string, and then cannot choose between the schemas of a `oneOf`.
    assert re.findall(r"const: .*", description) == [], "use `enum` for a string, or `type: boolean`"


def test_every_operation_describes_its_errors() -> None:
    error = API["components"]["schemas"]["Error"]
    for method, path in operations():
        responses = resolve(API["paths"][path])[method]["responses"]
        # An overloaded server can refuse any request except /healthz, so every other path must document 429 and 503.
        assert path == "/healthz" or {"429", "503"} <= responses.keys(), path
        for status, response in responses.items():
            if status == "431":
                # The HTTP server refuses such a request before the application can format an error.
                assert "content" not in resolve(response)
            elif int(status) >= 400:
                described = resolve(response)["content"]["application/json"]["schema"]
                parts = [resolve(part) for part in described.get("allOf", [described])]
                assert error in parts, f"{method} {path} {status}"


def test_limits_are_those_of_the_code() -> None:
    schemas = API["components"]["schemas"]
    assert schemas["Items"]["maxItems"] == ITEMS_MAX
    assert schemas["Item"]["properties"]["quantity"] == {"type": "integer", "minimum": 1, "maximum": QUANTITY_MAX}
    assert schemas["Item"]["properties"]["name"]["maxLength"] == TITLE_LENGTH_MAX
    assert schemas["Line"]["maxLength"] == schemas["Text"]["maxLength"] == TEXT_LENGTH_MAX
    shipping = CHECKOUT["properties"]["shippingMethod"]
    assert shipping["examples"] == list(SHIPPING_CENTS)
    assert all(str(cents) in shipping["description"] for cents in SHIPPING_CENTS.values() if cents)
    assert f"{BODY_BYTES_MAX // 1024} KiB" in API["components"]["requestBodies"]["Checkout"]["description"]
    assert f"at most {WAIT_S_MAX}" in API["paths"]["/v2/orders/{orderId}"]["get"]["description"]


def test_the_search_and_recommendation_limits_are_those_of_the_code() -> None:
    def schemas(path: str) -> dict[str, Any]:
        return {parameter["name"]: parameter["schema"] for parameter in API["paths"][path]["get"]["parameters"]}

    search, recommendations = schemas("/books/search"), schemas("/books/recommendations")
    assert search["q"]["maxLength"] == discovery.QUERY_LENGTH_MAX
    assert (search["limit"]["maximum"], search["limit"]["default"]) == (discovery.FOUND_MAX, discovery.FOUND_DEFAULT)
    limit = recommendations["limit"]
    assert (limit["maximum"], limit["default"]) == (discovery.RECOMMENDED_MAX, discovery.RECOMMENDED_DEFAULT)
    assert recommendations["title"]["maxItems"] == ITEMS_MAX
    assert recommendations["title"]["items"]["maxLength"] == TITLE_LENGTH_MAX


def test_the_example_is_an_order() -> None:
    schema("/components/schemas/CheckoutRequest").validate(CHECKOUT["example"])
    assert parse_checkout(CHECKOUT["example"]).terms_accepted


@pytest.mark.parametrize("name", CHECKOUT["properties"])
def test_every_described_field_is_read_with_its_described_type(name: str) -> None:
    wrong: Any = [{}] if resolve(CHECKOUT["properties"][name]).get("type") == "object" else {"a": 1}
    assert not schema(f"/components/schemas/CheckoutRequest/properties/{name}").is_valid(wrong)
    with pytest.raises(RequestInvalid) as refused:
        parse_checkout({name: wrong})
    assert refused.value.reasons[0].field.startswith(f"/{name}")


def test_the_page_s_order_is_as_described() -> None:
    schema("/components/schemas/CheckoutRequest").validate(body())


def test_every_error_code_is_documented() -> None:
    description = FILE.read_text()
    for problem in Problem.__subclasses__():
        assert f"`{problem.code}`" in description, problem.code


def test_a_null_is_an_absent_field_as_the_description_says() -> None:
    assert "null is the same" in CHECKOUT["description"]
    assert decode_object(b'{"user": null}') == {}


def _camel(name: str) -> str:
    head, *tail = name.split("_")
    return head + "".join(part.capitalize() for part in tail)
