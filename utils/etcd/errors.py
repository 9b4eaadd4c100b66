"""The errors of calls to etcd."""


class EtcdError(Exception):
    """The base class of all etcd errors."""


class EtcdUnavailableError(EtcdError):
    """No member responded in time. The request may still take effect."""

    is_outage = True


class EtcdRefusedError(EtcdError):
    """A member refused the request."""

    # True if the request had been tried before. That earlier try may still take effect.
    was_retried = False


class EtcdDeniedError(EtcdRefusedError):
    """No role of this node's user permits the request."""


class EtcdFullError(EtcdRefusedError):
    """etcd refuses writes until an operator frees space."""
