"""Tests orchestrators that `compose` builds inside the test's own process."""

import contextlib

from tests.integration.orchestrator.conftest import composed
from tests.support.orchestrator.cluster import Cluster
from tests.support.orchestrator.fakes import body
from utils.catalogue.details import BookDetails, encode
from utils.db_client.keys import DETAILS_PREFIX, price_key
from utils.pb import database_pb2 as db


def test_two_orchestrators_in_one_process_do_not_share_titles(cluster: Cluster) -> None:
    async def with_one_more_book(request: db.ReadAllRequest) -> db.ReadAllResponse:
        details = db.Entry(key=f"{DETAILS_PREFIX}Zebra Atlas", value=db.Value(text=encode(BookDetails())), version=1)
        price = db.Entry(key=price_key("Zebra Atlas"), value=db.Value(integer=900), version=1)
        entries = [entry for entry in (details, price) if entry.key.startswith(request.prefix)]
        return db.ReadAllResponse(entries=entries, stale_ms=3, revision=1)

    with contextlib.closing(Cluster()) as other_cluster:
        other_cluster.hooks["ReadAll"] = with_one_more_book
        with composed(cluster) as first, composed(other_cluster) as second:
            for client in (first, second):
                client.post("/checkout", json=body(items=[{"name": "the zebra atlas", "quantity": 1}]))
    assert cluster.requests["VerifyTransaction"][0].items[0].title == "the zebra atlas"
    assert other_cluster.requests["VerifyTransaction"][0].items[0].title == "Zebra Atlas"
