"""Implements TransactionVerificationService: applies the rules and reports the result through the causal protocol."""

from collections.abc import Callable
from datetime import date

from transaction_verification import payment_rules
from utils.domain.order import PaymentInstrument, PaymentMethod, Reason
from utils.observe.logging import get_logger
from utils.pb import transaction_verification_pb2 as pb, transaction_verification_pb2_grpc as pb_grpc
from utils.rpc.dispatch import CallContext
from utils.verification import rules
from utils.verification.events import Event
from utils.verification.peer import Check, VerificationPeer
from utils.verification.wire import outcome_to_proto
from utils.wire import convert

log = get_logger()


class TransactionVerificationServicer(pb_grpc.TransactionVerificationServiceServicer):
    """Turns each order into the checks for events A, B and C, which its peer performs in causal order."""

    def __init__(self, verification: VerificationPeer, today: Callable[[], date]) -> None:
        """`today` returns the date against which card expiry is checked."""
        self._verification = verification
        self._today = today

    async def VerifyTransaction(
        self, request: pb.VerifyTransactionRequest, context: CallContext
    ) -> pb.VerifyTransactionResponse:
        log.info("request received", method="VerifyTransaction", order_id=request.start.run_id.order_id)
        items = convert.items_from_proto(request.items)
        has_shipping_address = request.HasField("shipping_address")
        user_reasons = rules.check_user(
            convert.customer_from_proto(request.customer),
            convert.address_from_proto(request.billing_address),
            terms_accepted=request.terms_accepted,
            shipping_address=convert.address_from_proto(request.shipping_address) if has_shipping_address else None,
            collect=request.collect,
        )
        instrument, payment_reasons = self._payment(request)
        # These checks keep no state, so they run in advance and report all mistakes together. Their events still wait.
        outcome = await self._verification.perform(
            request.start,
            [
                Check(Event.A, tuple(rules.check_items(items, convert.titles_from_proto(request.unknown_titles)))),
                Check(Event.B, tuple(user_reasons)),
                Check(Event.C, payment_reasons),
            ],
        )
        response = pb.VerifyTransactionResponse(outcome=outcome_to_proto(outcome))
        if Event.C in outcome.events:
            response.instrument.CopyFrom(convert.instrument_to_proto(instrument))
        return response

    def _payment(self, request: pb.VerifyTransactionRequest) -> tuple[PaymentInstrument, tuple[Reason, ...]]:
        method = convert.payment_method_from_proto(request.payment_method)
        if not method.is_simulated:
            # The shop never sees the card or account. The orchestrator has checked that the shop offers the method.
            return PaymentInstrument(method, "", ""), ()
        if method is PaymentMethod.CARD:
            card = convert.card_from_proto(request.card)
            return payment_rules.card_instrument(card), tuple(payment_rules.check_card(card, self._today()))
        account = convert.bank_account_from_proto(request.bank_account)
        return payment_rules.bank_instrument(account), tuple(payment_rules.check_bank_account(account))
