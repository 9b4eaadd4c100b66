"""Runs suggestions: `python -m suggestions`."""

import asyncio
import os
from contextlib import AsyncExitStack, suppress
from functools import partial

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from suggestions.backlog import Backlog
    from suggestions.book_store import BookStore
    from suggestions.book_writer import BookWriter
    from suggestions.catalogue import LiveCatalogue
    from suggestions.chooser import Chooser
    from suggestions.config import SuggestionsConfig
    from suggestions.cover_servicer import CoverServicer
    from suggestions.cover_store import CoverStore
    from suggestions.encoder import MODELS, EncoderError
    from suggestions.index_repair import IndexRepair
    from suggestions.indexer import Indexer
    from suggestions.query_encoder import QueryEncoder, find_model, open_encoder
    from suggestions.recommender import Recommender
    from suggestions.sales import SalesWatcher
    from suggestions.searcher import Searcher
    from suggestions.servicer import DiscoveryServicer, SearchIndexServicer, SuggestionsServicer
    from suggestions.stock import StockWatcher
    from suggestions.vectoriser import Vectoriser
    from suggestions.vectors import VectorWorker
    from utils.catalogue import sample_books
    from utils.catalogue.covers import ALL_COVERS
    from utils.config import from_environment
    from utils.db_client.client import DatabaseClient
    from utils.generative_ai.client import open_generative_ai
    from utils.observe.logging import configure_logging
    from utils.pb.servicers import add_servicers
    from utils.rpc.server import RpcServer
    from utils.rpc.service import run_service
    from utils.runtime.tasks import Service, background
    from utils.storage.postgres_stand_in import StandIn
    from utils.verification.events import SUGGESTIONS
    from utils.verification.peer import VerificationPeer

# Semantic search has a separate health-check entry, because orders do not depend on the encoder.
SEMANTIC_SEARCH = "semantic-search"


class SuggestionsServer(Service):
    """The stores, the gRPC server, and the tasks that keep the stores current."""

    def __init__(self, config: SuggestionsConfig) -> None:
        self._config = config

    async def _start_parts(self, stack: AsyncExitStack) -> None:
        config = self._config
        model = MODELS[config.embedder_model]
        find_files = partial(find_model, config.embedder_dir, model)
        store = BookStore(config.database_url, model)
        writer = BookWriter(config.database_url, model)
        repair = IndexRepair(config.database_url)
        store.on_error = writer.on_error = repair.notice
        covers = CoverStore(config.database_url)
        database = DatabaseClient(config.db_nodes)
        catalogue = LiveCatalogue(sample_books(), database)
        backlog = Backlog()
        stock = StockWatcher(database, backlog.restock)
        encoder = QueryEncoder(find_files, partial(open_encoder, config.embedder, model=model))
        ai = open_generative_ai(config)
        chooser = Chooser(ai) if ai is not None else None
        sales = SalesWatcher(store, catalogue.listings, catalogue.is_shop_live)
        recommender = Recommender(store, catalogue.listings, stock.sold_out, chooser, sales.sales)
        verification = VerificationPeer(SUGGESTIONS)
        server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
        if ai is not None:
            server.report_problem(ai.problem)
            server.report_problem(partial(ai.missing_choice, catalogue.is_shop_live))
        searcher = Searcher(
            store, encoder, stock.sold_out, partial(server.set_serving, part=SEMANTIC_SEARCH), model.distance_max
        )
        add_servicers(server, SuggestionsServicer(verification, recommender), DiscoveryServicer(recommender, searcher))
        add_servicers(server, verification, CoverServicer(covers))

        async def load_encoder() -> None:
            # If loading fails, the encoder logs the error and the service falls back to full-text search.
            with suppress(EncoderError):
                await encoder.load()

        async def on_books(has_books: bool) -> None:
            # The service is healthy while PostgreSQL has the tables. Otherwise, orders get fallback suggestions.
            recommender.is_store_available = has_books
            if has_books:
                # After an outage, connecting to a distant server takes longer than an order waits.
                await store.open()
            # A demonstration that has no PostgreSQL yet is meant to run on the fallbacks.
            await server.set_serving(has_books or from_environment(StandIn).is_active())

        vectoriser = Vectoriser(
            writer,
            backlog,
            VectorWorker(find_files, model, config.embedder),
            id_of=catalogue.id_of,
            sold_out=stock.sold_out,
            on_changes=recommender.invalidate_caches,
        )
        indexer = Indexer(
            writer,
            catalogue,
            backlog,
            on_books=on_books,
            on_vectors=searcher.set_vectors,
            on_covers=partial(server.set_serving, part=ALL_COVERS),
            on_changes=recommender.invalidate_caches,
        )
        add_servicers(server, SearchIndexServicer(indexer))
        if ai is not None:
            stack.push_async_callback(ai.close)
            await ai.load()
        for part in (encoder, database, covers, writer, store, recommender, verification):
            stack.push_async_callback(part.close)
        stack.push_async_callback(server.stop)
        await covers.open()
        await server.start()
        await searcher.set_vectors(False)
        await writer.open()
        server.stay_ready()
        count_sales = sales.run(lambda: catalogue.is_known)
        tasks = background(indexer.run(), vectoriser.run(), repair.run(), stock.run(), count_sales, load_encoder())
        await stack.enter_async_context(tasks)


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(SuggestionsConfig)
    configure_logging("suggestions", config.node_id)
    await SuggestionsServer(config).run(stopping)


if __name__ == "__main__":
    run_service(main)
    # A normal exit would wait for the thread that loads the model, and unload torch. Docker allows a stop only 10 s.
    os._exit(0)
