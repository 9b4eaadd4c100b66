"""Keeps the released import paths and `python -m` entry points of modules and names that have moved."""

import importlib.abc
import pkgutil
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType
from typing import Final


def _into(package: str, modules: str) -> dict[str, str]:
    return {f"{package.rpartition('.')[0]}.{name}": f"{package}.{name}" for name in modules.split()}


def _names(old: str, new: str, names: str) -> dict[str, str]:
    return {f"{old}:{name}": f"{new}:{name}" for name in names.split()}


_BOOK_LISTS: Final = "changes code_pages encodings headers numbers problems rows tables"
MOVED: Final = {
    **_into("bookstore.launcher", "certificates environment health memory ports postgres postgres_programs state"),
    **_into("bookstore.launcher", "supervisor system"),
    **_into("bookstore.cli", "books cluster database hints nodes orders table up"),
    **_into("bookstore.testing", "running shop_client"),
    **_into("order_queue.completed", "evicted_changes mail_rules open_work"),
    **_into("order_queue.records", "record_schema record_store record_search recorder"),
    **_into("order_queue.records", "archive_keeper archive_store totals"),
    **_into("order_queue.backup", "archive_servicer backup_servicer"),
    **_into("order_queue.fulfilment", "listing_servicer fulfilment_servicer eraser"),
    **_into("order_queue.bills", "bill_servicer read_pace refund_servicer"),
    **_into("order_queue.mail", "outbox_servicer mail_expiry mail_status"),
    **_into("orchestrator.web", "edge lanes proxies wsgi origins json_body"),
    **_into("orchestrator.storefront", "pages book_markup covers generated_cover"),
    **_into("orchestrator.catalogue", "book_finder catalogue_cache catalogue_follower discovery part"),
    **_into("orchestrator.status", "order_lookup single_flight history shiviz"),
    **_into("bookstore.shop.books", "catalogue browsing catalogue_cache lookup stock imports"),
    **_into("bookstore.shop.books", "covers cover_files cover_images"),
    **_into("bookstore.shop.sales", "orders order_facts order_search order_history order_timeline"),
    **_into("bookstore.shop.sales", "bills refunds emails reports exports"),
    **_into("bookstore.shop.fulfilment", "packing parcels slips delivery privacy"),
    **_into("bookstore.shop.checks", "audit audit_sources health providers public_certificate settings_checklist"),
    **_into("utils.storage", "durable_files formats postgres schema sealing"),
    **_into("utils.i18n", "addresses countries money_text"),
    **_into("utils.cluster", "backup_service engines node_status topology"),
    **_into("utils.api", "sample_order web_page"),
    "bookstore.book_lists": "bookstore.shop.book_lists",
    **{f"bookstore.book_lists.{name}": f"bookstore.shop.book_lists.{name}" for name in _BOOK_LISTS.split()},
    "bookstore.book_lists.files": "bookstore.shop.books.exports",
    "bookstore.shop.book_lists.files": "bookstore.shop.books.exports",
    "bookstore.shop.book_lists.shop_book": "bookstore.shop.shop_book",
    "bookstore.faults": "lab.faults.injector",
    "bookstore.packet_loss": "lab.faults.packet_loss",
    "bookstore.inner_faults": "lab.faults.in_process",
    "bookstore.protobuf": "utils.pb.generate",
    "utils.clocks.story": "utils.clocks.history",
    "order_queue.order_filter": "utils.domain.order_filter",
    "orchestrator.model.charges": "utils.domain.charges",
    "utils.pb.convert": "utils.rpc.convert",
    "orchestrator.mail.mailbox": "utils.domain.mailbox",
}
# Names that have left a module that still exists, as "module:name". The old module may be given by either of its paths.
MOVED_NAMES: Final = {
    **_names("bookstore.shop.settings_file.reading", "utils.domain.settings", "STRIPE_MINUTES_MAX STRIPE_MINUTES_MIN"),
    "bookstore.shop.settings_file.reading:TEXT_LENGTH_MAX": "utils.domain.settings:TEXT_LENGTH_MAX",
    **{
        f"order_queue.commands:{name}": f"order_queue.released.commands:{name}"
        for name in (
            *("AddBooking", "AddWithdrawal", "AlwaysAccepted", "Change", "ChangeBill", "CloseWithdrawals"),
            *("CorrectContact", "CorrectDelivery", "ErasePersonalData", "EraseWithTexts", "FinishMail", "MarkReady"),
            *("CompleteRefund", "MarkSent", "RequestRefund", "SendLink", "SendMailAgain", "SetNote", "TakeBackSent"),
        )
    },
    **_names("order_queue.order_filter", "utils.domain.order_status", "has_waiting_mail needs_attention needs_review"),
    **_names("utils.domain.copies", "utils.domain.movements", "Cause Movement MovementKind StockHistory"),
    **_names("utils.rpc.convert", "utils.rpc.shop_convert", "order_record_from_proto order_record_to_proto"),
    **_names("utils.rpc.mirror", "utils.rpc.shop_convert", "booking_from_proto booking_to_proto"),
    **_names("utils.rpc.mirror", "utils.rpc.shop_convert", "event_from_proto event_to_proto"),
    "order_queue.commands:COMMAND": "order_queue.log_format:COMMAND",
    "order_queue.commands:RefundCompleted": "order_queue.released.machine:RefundCompleted",
    "order_queue.commands:encode": "order_queue.log_format:encode",
    "order_queue.commands:opens_ledger": "order_queue.released.versions:opens_ledger",
    "utils.domain.order:QUEUE_VERSION": "order_queue.log_format:VERSION",
    "bookstore.system:TRIO": "utils.cluster.topology:VERIFICATION_SERVICES",
    "fraud_detection.detector:Instrument": "fraud_detection.rules:Instrument",
    "orchestrator.checkout:Checkout": "orchestrator.shop_checkout:ShopCheckout",
    "orchestrator.model.schemas:PricedCheckout": "orchestrator.model.stages:PricedCheckout",
    "orchestrator.model.charges:Charges": "utils.domain.amounts:Amounts",
    "order_queue.queue_machine:QueueMachine": "order_queue.released.machine:QueueMachine",
    "order_queue.queue_machine:SNAPSHOT": "order_queue.shop_machine:SNAPSHOT",
    "order_queue.queue_machine:without_personal_data": "utils.domain.changes.personal_data:without_personal_data",
    "payment.stripe_api:PROBE_PAUSE_S": "payment.stripe_health:PROBE_PAUSE_S",
    "payment.stripe_provider:LIFETIME_S_MAX": "payment.stripe_pages:LIFETIME_S_MAX",
    "payment.stripe_provider:LIFETIME_S_MIN": "payment.stripe_pages:LIFETIME_S_MIN",
    "utils.clocks.story:Event": "utils.clocks.history:HistoryEvent",
    "utils.clocks.story:Story": "utils.clocks.history:EventHistory",
    "utils.clocks.story:StoryEvent": "utils.clocks.history:HistoryEvent",
    "utils.clocks.story:tell": "utils.clocks.history:append_event",
    "utils.domain.bill:UNREPORTED_DISPUTE": "utils.domain.disputes:UNREPORTED_DISPUTE",
    "utils.domain.order_record:OrderResult": "utils.domain.order_result:OrderResult",
    "utils.domain.sales:sale_of": "utils.domain.released.sales:sale_of",
    "utils.identity.files:write_file": "utils.storage.durable_files:write_file",
    "utils.pb.convert:packed_story_from_proto": "utils.rpc.convert:packed_history_from_proto",
    "utils.pb.convert:story_from_proto": "utils.rpc.convert:history_from_proto",
    "utils.pb.convert:story_to_proto": "utils.rpc.convert:history_to_proto",
    "utils.raft.core.ready:PeerForgot": "utils.raft.core.ready:PeerLostLog",
    "utils.raft.core.ready:TransferGivenUp": "utils.raft.core.ready:TransferTimedOut",
    "utils.two_phase_commit.io.journal:StoredBusiness": "utils.two_phase_commit.io.journal:StoredResourceManager",
    "utils.two_phase_commit.participant:Business": "utils.two_phase_commit.participant:ResourceManager",
    "utils.two_phase_commit.participant:Verdict": "utils.two_phase_commit.participant:HoldResult",
}
# Old paths in MOVED whose functions take or return other types at the new path. Each maps to a module whose function
# `adapted(new_module)` returns the old module's names.
ADAPTED: Final = {
    f"bookstore.shop.{name}": "bookstore.shop.protobuf_api"
    for name in (
        *("bills", "emails", "exports", "order_facts", "order_search", "order_timeline", "orders", "refunds"),
        *("reports", "delivery", "packing", "parcels", "privacy", "slips"),
    )
}

# Importing an old path returns the module at the new path, so both paths share the same classes and state.
_ALIAS: Final = """
import importlib, runpy, sys
if __name__ == "__main__":
    runpy.run_module({0!r}, run_name="__main__", alter_sys=True)
else:
    sys.modules[__name__] = importlib.import_module({0!r})
"""
_ADAPTER: Final = """
import importlib
globals().update(importlib.import_module({1!r}).adapted(importlib.import_module({0!r})))
"""
_NAMES_BY_MODULE: Final[dict[str, dict[str, str]]] = {}
for _old, _new in MOVED_NAMES.items():
    _module, _, _name = _old.partition(":")
    _NAMES_BY_MODULE.setdefault(MOVED.get(_module, _module), {})[_name] = _new


class _WithMovedNames(SourceFileLoader):
    """Gives a module a `__getattr__` (PEP 562), so that a moved name is imported only if somebody asks for it."""

    def exec_module(self, module: ModuleType) -> None:
        def moved(name: str) -> object:
            if new := _NAMES_BY_MODULE[self.name].get(name):
                return pkgutil.resolve_name(new)
            if name == "__all__":
                # Without it, `from module import *` would leave out the moved names.
                return [each for each in (*vars(module), *_NAMES_BY_MODULE[self.name]) if not each.startswith("_")]
            raise AttributeError(f"module {self.name!r} has no attribute {name!r}", name=name, obj=module)

        vars(module)["__getattr__"] = moved
        super().exec_module(module)


class _Aliases(importlib.abc.InspectLoader):
    def find_spec(self, fullname: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        if fullname in MOVED:
            return ModuleSpec(fullname, self)
        if fullname in _NAMES_BY_MODULE and (spec := PathFinder.find_spec(fullname, path)) and spec.origin:
            spec.loader = _WithMovedNames(fullname, spec.origin)
            return spec
        return None

    def get_source(self, fullname: str) -> str:
        return (_ADAPTER if fullname in ADAPTED else _ALIAS).format(MOVED[fullname], ADAPTED.get(fullname))


# This finder must come first. Otherwise Python's path finder would load a second copy of each submodule of a moved
# package.
sys.meta_path.insert(0, _Aliases())
