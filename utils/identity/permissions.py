"""The permission table: which services may call each gRPC method. All other calls are denied.

`SAME` means the callee's own service. `SAME` lets the nodes of a cluster call each other, and lets a process check its
own health.
"""

from collections.abc import Mapping
from typing import Final

from utils.identity.spiffe import Identity

ORCHESTRATOR: Final = "orchestrator"
TRANSACTION_VERIFICATION: Final = "transaction_verification"
FRAUD_DETECTION: Final = "fraud_detection"
SUGGESTIONS: Final = "suggestions"
ORDER_QUEUE: Final = "order_queue"
ORDER_EXECUTOR: Final = "order_executor"
DB_NODE: Final = "db_node"
PAYMENT: Final = "payment"
# The identity of every participant of two-phase commit that a user adds with PARTICIPANTS.
PARTICIPANT: Final = "participant"
# The identity of people who run `python -m bookstore`.
OPERATOR: Final = "operator"
# The identity of the lab's container. It may call nothing in a live shop (live_marker.py).
LAB: Final = "lab"
# The back office may do what the owner does in a browser. It cannot change a cluster or take a backup.
BACK_OFFICE: Final = "back_office"
SERVICES: Final = (
    ORCHESTRATOR, TRANSACTION_VERIFICATION, FRAUD_DETECTION, SUGGESTIONS, ORDER_QUEUE, ORDER_EXECUTOR, DB_NODE,
    PAYMENT, PARTICIPANT, OPERATOR, LAB, BACK_OFFICE,
)  # fmt: skip
SAME: Final = "the same service"

_VERIFICATION_SERVICES = (TRANSACTION_VERIFICATION, FRAUD_DETECTION, SUGGESTIONS)
_OWNER = (OPERATOR, BACK_OFFICE)
# Added participants share an identity, but are not peers. As a relay, one could forge a decision for another.
_RELAYS = (ORDER_QUEUE, ORDER_EXECUTOR, DB_NODE, PAYMENT)
_RELAYED = (ORCHESTRATOR, PARTICIPANT, *_RELAYS)
_RELAYED_WITHIN_A_CLUSTER = ("/bookstore.v1.BullyService/Tell", "/bookstore.v1.LinkService/Ping")
# A call has only one relay.
_HOPS = ("/bookstore.v1.LinkService/Forward", "/bookstore.v1.LinkService/ServeForwarded")

# For each method of each gRPC service, this table lists the allowed callers.
TABLE: Final[Mapping[str, Mapping[str, tuple[str, ...]]]] = {
    # Verification of an order.
    "bookstore.v1.TransactionVerificationService": {"VerifyTransaction": (ORCHESTRATOR,)},
    "bookstore.v1.FraudDetectionService": {"DetectFraud": (ORCHESTRATOR,), "RetractOrder": (ORCHESTRATOR,)},
    "bookstore.v1.SuggestionsService": {"SuggestBooks": (ORCHESTRATOR,)},
    "bookstore.v1.VerificationPeer": {
        "Notify": _VERIFICATION_SERVICES,
        "Stop": (ORCHESTRATOR,),
        "Forget": (ORCHESTRATOR,),
    },
    "bookstore.v1.DiscoveryService": {"RecommendBooks": (ORCHESTRATOR,), "SearchBooks": (ORCHESTRATOR,)},
    "bookstore.v1.SearchIndexService": {"CatchUp": _OWNER},
    "bookstore.v1.CoverService": {"PutCover": _OWNER, "GetCover": (ORCHESTRATOR, BACK_OFFICE)},
    # Queueing and executing an order.
    "bookstore.v1.OrderQueueService": {
        "Enqueue": (ORCHESTRATOR,),
        "EnterOrder": _OWNER,
        "RecordRejection": (ORCHESTRATOR,),
        "GetOrder": (ORCHESTRATOR, OPERATOR, BACK_OFFICE),
        "Dequeue": (ORDER_EXECUTOR,),
        "Complete": (ORDER_EXECUTOR,),
        "GetQueueStats": (OPERATOR,),
        "ListPendingOrders": (*_OWNER, LAB),
    },
    # Each change names which of these callers may make it (bookstore/shop/rules/changes).
    "bookstore.v1.ChangeService": {"ChangeOrder": (ORCHESTRATOR, *_OWNER)},
    "bookstore.v1.RefundService": {
        "PollRefunds": (ORDER_EXECUTOR,),
        "CompleteRefund": (ORDER_EXECUTOR,),
    },
    "bookstore.v1.FulfilmentService": {
        "ListOrders": _OWNER,
        "GetOrders": _OWNER,
        "CountOrders": _OWNER,
        "SumSales": _OWNER,
        "SumEntries": _OWNER,
        "ReopenPeriod": (OPERATOR,),
        "CheckShipments": _OWNER,
        "SumCommitted": _OWNER,
    },
    "bookstore.v1.CustomerService": {"FindOrder": (ORCHESTRATOR,)},
    "bookstore.v1.ArchiveService": {
        "CheckArchive": _OWNER,
        "RecordBackup": (OPERATOR,),
        "SetBackupProblem": (OPERATOR,),
        "AcceptLoss": (OPERATOR,),
        "ListOutcomes": (ORDER_EXECUTOR,),
    },
    "bookstore.v1.BillService": {
        "SetLive": _OWNER,
        "PollBills": (ORDER_EXECUTOR,),
        "ReportBill": (ORDER_EXECUTOR,),
        "MarkEventsRead": (ORDER_EXECUTOR,),
    },
    "bookstore.v1.ProviderService": {
        "PerformStep": (ORDER_EXECUTOR,),
        "ListProviderEvents": (ORDER_EXECUTOR, OPERATOR),
        "ReadPayment": _OWNER,
        "ListLedger": (OPERATOR,),
        "CheckProvider": (ORCHESTRATOR, *_OWNER),
    },
    "bookstore.v1.OutboxService": {
        "PollMail": (ORCHESTRATOR,),
        "ReportMail": (ORCHESTRATOR,),
        "ReportMailer": (ORCHESTRATOR,),
        "GetMailStatus": _OWNER,
    },
    "bookstore.v1.ParticipantService": {
        "Prepare": (ORDER_EXECUTOR,),
        "Decide": (ORDER_EXECUTOR,),
        "Compensate": (ORDER_EXECUTOR,),
    },
    "bookstore.v1.InDoubtService": {"ListInDoubt": (OPERATOR, LAB)},
    # Participants call these methods to resolve transactions that are in doubt, and to rebuild a lost journal.
    "bookstore.v1.CoordinatorService": {"Resolve": (DB_NODE, PAYMENT, PARTICIPANT), "ListCommits": (PAYMENT,)},
    "bookstore.v1.OrderExecutorService": {"GetExecutorStatus": (ORCHESTRATOR, *_OWNER, LAB)},
    # The owner calls the queue, which adds what it knows of the order, and calls the executors.
    "bookstore.v1.PendingOrderService": {"ListWaits": _OWNER, "CancelOrder": _OWNER, "WaiveAcknowledgement": _OWNER},
    "bookstore.v1.StuckOrderService": {
        "ListWaits": (ORDER_QUEUE,),
        "RejectOrder": (ORDER_QUEUE,),
        "WaiveAcknowledgement": (ORDER_QUEUE,),
    },
    "bookstore.v1.PaymentService": {"GetPayment": (OPERATOR, LAB), "ListCaptures": (OPERATOR,)},
    "bookstore.v1.DatabaseService": {
        "Read": (ORCHESTRATOR, OPERATOR, BACK_OFFICE),
        "ReadMany": _OWNER,
        "ReadAll": (ORCHESTRATOR, SUGGESTIONS, OPERATOR, LAB, BACK_OFFICE),
        "ReadChanges": (ORCHESTRATOR, SUGGESTIONS, OPERATOR, BACK_OFFICE),
        "Transact": _OWNER,
        "ReadStockHistories": _OWNER,
        "GetStatus": (SAME, OPERATOR),
        "Write": (OPERATOR, LAB),
        "WriteAll": (OPERATOR,),
        "DecrementStock": (OPERATOR,),
    },
    "bookstore.v1.BookIndexService": {"FindBookKeys": _OWNER},
    "bookstore.v1.DigestService": {"GetDigest": (OPERATOR,)},
    "bookstore.v1.StoryService": {"GetStory": (ORCHESTRATOR, BACK_OFFICE)},
    "bookstore.v1.BackupService": {"CaptureState": (OPERATOR,), "ReadCapture": (OPERATOR,), "ResumeWork": (OPERATOR,)},
    # Upgrades. The executors relay between the queue and payment.
    "bookstore.v1.MemberService": {"DescribeMember": (ORDER_QUEUE, ORDER_EXECUTOR)},
    "bookstore.v1.UpgradeService": {
        "GetActiveLevel": (ORDER_EXECUTOR, *_OWNER),
        "CheckMembers": (OPERATOR,),
        "FinishUpgrade": (OPERATOR,),
    },
    "bookstore.v1.UpgradeRelayService": {"GetActiveLevel": (PAYMENT,), "CheckPayment": (ORDER_QUEUE,)},
    # The stores witness one another. The executors relay the queue's request to payment.
    "bookstore.v1.WitnessService": {"GetMarks": (ORDER_QUEUE,), "Settle": (ORDER_QUEUE,)},
    "bookstore.v1.PaymentWitnessService": {"GetMarks": (ORDER_EXECUTOR,)},
    "bookstore.v1.CrossCheckService": {
        "CrossCheck": (ORCHESTRATOR, DB_NODE, ORDER_EXECUTOR, *_OWNER),
        "AnnounceQueueLoss": (OPERATOR,),
        "AcceptStoreLoss": (OPERATOR,),
    },
    # Consensus. The Raft and Bully servicers also check that a message's sender matches the caller's certificate.
    "bookstore.v1.raft.RaftService": {
        "Deliver": (SAME,),
        "GetRaftStatus": (ORCHESTRATOR, OPERATOR, LAB),
    },
    "bookstore.v1.raft.RaftAdminService": {
        "Join": (SAME,),
        "DescribeCluster": _OWNER,
        "AddNode": (OPERATOR,),
        "RemoveNode": (OPERATOR,),
        "TransferLeadership": (OPERATOR, LAB),
        "TakeSnapshot": (OPERATOR,),
        "AcceptDataLoss": (OPERATOR,),
        "WatchNode": (OPERATOR, LAB),
        # The lab gets only summaries.
        "ReadLog": (OPERATOR, LAB),
    },
    "bookstore.v1.BullyService": {"Tell": (SAME,)},
    "bookstore.v1.DecisionLogService": {
        "GetEpoch": (ORDER_EXECUTOR,),
        "RaiseEpoch": (ORDER_EXECUTOR,),
        "RecordDecisions": (ORDER_EXECUTOR,),
        "ReadDecisions": (ORDER_EXECUTOR,),
    },
    # Detours around faulty links. The callee checks each forwarded call with `may_relay`.
    "bookstore.v1.LinkService": {
        "Ping": (*_RELAYED, *_OWNER),
        "Forward": _RELAYED,
        "ServeForwarded": _RELAYS,
        "CheckLinks": _OWNER,
    },
    # Every process serves these gRPC services. Permission to open a multiplexed stream does not cover the calls on it:
    # each call is checked separately.
    "bookstore.v1.MultiplexService": {"Exchange": SERVICES},
    "bookstore.v1.IntrospectionService": {"GetCounters": _OWNER},
    "grpc.reflection.v1alpha.ServerReflection": {"ServerReflectionInfo": (OPERATOR,)},
    "grpc.health.v1.Health": {
        "Check": (SAME, ORCHESTRATOR, OPERATOR, LAB, BACK_OFFICE),
        "Watch": (OPERATOR,),
        "List": (OPERATOR,),
    },
}


def may_call(caller: Identity, callee: Identity, method: str) -> bool:
    """`method` has gRPC's form: /package.Service/Method."""
    _, _, rest = method.partition("/")
    service, _, name = rest.partition("/")
    callers = TABLE.get(service, {}).get(name, ())
    return caller.service in callers or (SAME in callers and caller.service == callee.service)


def may_relay(relay: Identity, caller: Identity, callee: Identity, method: str) -> bool:
    """Whether `relay` may make this call in the name of `caller`.

    A peer of the caller has the same permissions anyway, and a peer of the callee could serve the call as its leader.
    Nobody speaks for the owner. Within a cluster, only Bully's messages are relayed, on which no decision relies.
    """
    if relay.service not in (caller.service, callee.service) or caller.service not in _RELAYED:
        return False
    if caller.service == callee.service and method not in _RELAYED_WITHIN_A_CLUSTER:
        return False
    return method not in _HOPS and may_call(caller, callee, method)
