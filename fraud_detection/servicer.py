"""Implements FraudDetectionService: checks the user at event D, and the card or bank account at event E."""

import asyncio
import re
from collections.abc import Callable

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.detector import Detector
from fraud_detection.rules import Assessment, Instrument, OrderFacts
from fraud_detection.second_opinion import RISK, features, signal_of
from utils.domain.money import AMOUNT_CENTS_MAX, CURRENCY_CODE
from utils.domain.order import TEXT_LENGTH_MAX, PaymentMethod
from utils.generative_ai.client import GenerativeAi
from utils.generative_ai.config import AI_SHARE
from utils.generative_ai.errors import GenerativeAiError
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import fraud_detection_pb2 as pb, fraud_detection_pb2_grpc as pb_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument
from utils.verification.events import Event
from utils.verification.peer import Check, RejectionError, VerificationPeer
from utils.verification.run_state import RunOutcome
from utils.verification.wire import outcome_to_proto
from utils.wire import convert

log = get_logger()


class FraudDetectionServicer(pb_grpc.FraudDetectionServiceServicer):
    def __init__(
        self,
        verification: VerificationPeer,
        config: FraudDetectionConfig,
        detector: Detector,
        now_s: Callable[[], float],
        ai: GenerativeAi | None = None,
    ) -> None:
        """`now_s` is a monotonic clock. If `ai` is None, only the rules score the order."""
        self._verification = verification
        # The model's weight stays below the rejection threshold, so that the model alone can never reject an order.
        self._ai_weight_max = min(config.fraud_ai_weight_max, config.fraud_reject_score - 1)
        self._detector = detector
        self._now_s = now_s
        self._ai = ai

    async def DetectFraud(self, request: pb.DetectFraudRequest, context: CallContext) -> pb.DetectFraudResponse:
        order_id = request.start.run_id.order_id
        log.info("request received", method="DetectFraud", order_id=order_id)
        deadline = asyncio.get_running_loop().time() + request.start.deadline_ms / 1_000
        facts = _facts(request)
        # Each check adds to the assessment when its event is due. Nothing is counted or scored before then.
        assessment = Assessment((), (), self._detector.thresholds)
        is_counted = has_passed = False

        async def check_user() -> None:
            nonlocal assessment, is_counted
            is_counted = True
            assessment = self._detector.check_user(facts, self._now_s(), order_id)
            if reasons := assessment.user_reasons:
                raise RejectionError(reasons)

        async def check_payment() -> None:
            nonlocal assessment
            checked = self._detector.check_payment(facts, assessment, self._now_s(), order_id)
            # The model is asked last, so that the shop does not pay for orders with typos or for certain rejections.
            if self._ai is not None and not checked.payment_reasons and not request.start.without_model:
                self._verification.announce_model(request.start)
                checked = await self._with_second_opinion(facts, checked, deadline)
            assessment = checked
            if reasons := assessment.payment_reasons:
                raise RejectionError(reasons)

        checks = [Check(Event.D, work=check_user), Check(Event.E, work=check_payment)]
        try:
            outcome = await self._verification.perform(request.start, checks)
            has_passed = not outcome.stopped
        finally:
            if is_counted and not has_passed:
                self._detector.retract(order_id)
        return _report(order_id, outcome, assessment)

    async def RetractOrder(self, request: pb.RetractOrderRequest, context: CallContext) -> pb.RetractOrderResponse:
        self._detector.retract(request.order_id)
        return pb.RetractOrderResponse()

    async def _with_second_opinion(self, facts: OrderFacts, assessment: Assessment, deadline: float) -> Assessment:
        """A call to the model that fails or times out adds no risk."""
        assert self._ai is not None
        remaining_s = deadline - asyncio.get_running_loop().time()
        try:
            opinion = await self._ai.ask(RISK, features(facts, assessment), timeout_s=remaining_s * AI_SHARE)
            signal = signal_of(opinion, self._ai_weight_max)
        except GenerativeAiError:
            signal = None
        signal = self._detector.worst_opinion(facts, signal, self._now_s())
        return assessment if signal is None else assessment.with_payment_signal(signal)


def _report(order_id: str, outcome: RunOutcome, assessment: Assessment) -> pb.DetectFraudResponse:
    verdict = _verdict(outcome, assessment)
    count(f"fraud_detection.{verdict}")
    if outcome.events or outcome.reasons:
        signals = [signal.reason.code for signal in assessment.signals]
        log.info("order assessed", order_id=order_id, verdict=verdict, score=assessment.score, signals=signals)
    return pb.DetectFraudResponse(
        outcome=outcome_to_proto(outcome),
        risk_score=assessment.score,
        signals=[convert.reason_to_proto(signal.reason) for signal in assessment.signals],
        review=verdict == "review",
    )


def _verdict(outcome: RunOutcome, assessment: Assessment) -> str:
    if outcome.reasons:
        return "rejected"
    if outcome.stopped:
        return "stopped"
    return "review" if assessment.review else "passed"


def _facts(request: pb.DetectFraudRequest) -> OrderFacts:
    """Raises InvalidArgument."""
    if request.amount_cents > AMOUNT_CENTS_MAX or len(request.device_language) > TEXT_LENGTH_MAX:
        raise InvalidArgument("amount_cents or device_language is out of bounds")
    if request.currency and not re.fullmatch("[A-Z]{3}", request.currency):
        raise InvalidArgument("currency must be an ISO 4217 code")
    if request.card.cvv:
        raise InvalidArgument("the CVV must be sent only to transaction verification")
    customer = convert.customer_from_proto(request.customer)
    address = convert.address_from_proto(request.billing_address)
    items = convert.items_from_proto(request.items)
    method = convert.payment_method_from_proto(request.payment_method)
    instrument = None
    if method is PaymentMethod.CARD:
        instrument = Instrument("card", convert.card_from_proto(request.card).number)
    elif method is PaymentMethod.BANK_TRANSFER:
        instrument = Instrument("iban", convert.bank_account_from_proto(request.bank_account).iban)
    has_shipping_address = request.HasField("shipping_address")
    return OrderFacts(
        customer=customer,
        billing_address=address,
        items=items,
        amount_cents=request.amount_cents,
        instrument=instrument,
        currency=request.currency or CURRENCY_CODE,
        shipping_address=convert.address_from_proto(request.shipping_address) if has_shipping_address else None,
    )
