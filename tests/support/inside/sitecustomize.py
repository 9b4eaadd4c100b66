"""Python runs this module first in each process that is started with tests.support.inside.SETTINGS."""

import os

if "FAKE_MACOS_EVENTS" in os.environ:
    from tests.support.inside import macos

    macos.install()
if "INNER_FAULTS" in os.environ:
    from lab.faults import in_process

    in_process.install()
if "grpc_proxy" in os.environ:
    # The product normally ignores proxy environment variables. Tests partition the network through a proxy, so this
    # patch makes the product obey those variables.
    from utils.rpc import transport

    transport.PROXY_OPTIONS = []
