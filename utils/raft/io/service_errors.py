"""Maps Raft errors to RPC errors."""

import contextlib
from collections.abc import Iterator

from utils.raft import errors
from utils.rpc.errors import FailedPrecondition, Internal, NotLeader, ResourceExhausted, Unavailable


@contextlib.contextmanager
def raft_errors() -> Iterator[None]:
    """Turns a RaftError into an error of utils.rpc.errors, for servicers."""
    try:
        yield
    except errors.NotLeaderError as error:
        raise NotLeader(
            str(error), leader_id=error.leader_id or "", leader_address=error.leader_address or ""
        ) from error
    except (errors.ProposalDroppedError, errors.OutcomeUnknownError) as error:
        raise Unavailable(str(error)) from error
    except (errors.MembershipRefusedError, errors.TransferFailedError) as error:
        raise FailedPrecondition(str(error)) from error
    except errors.ProposalRefusedError as error:
        raise ResourceExhausted(str(error)) from error
    except (errors.CommandFailedError, errors.SnapshotFailedError) as error:
        raise Internal(str(error), reported="true") from error
