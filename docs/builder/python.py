"""Generates the reference of the Python names that a service of one's own on Raft needs, with Sphinx's autodoc."""

from typing import Final

_INTRODUCTION: Final = """# Python

These are the classes and functions that a service of your own on Raft needs. [The guide](../learn/raft.md#using-it)
puts them together. The names that this manual shows are stable between releases, and all others may change."""

_SECTIONS: Final = {
    "The state machine": """
.. automodule:: utils.raft.state_machine
   :members: StateMachine, Capturing, Checked

.. autoexception:: utils.storage.formats.FormatTooNewError
""",
    "The node": """
.. autoclass:: utils.raft.io.node.RaftNode(config: RaftConfig, machine: StateMachine)
   :members: add_to, start, stop, propose, read_barrier, transfer_leadership, take_snapshot, status, changed

.. autoclass:: utils.raft.io.status.RaftStatus()
   :members:
   :undoc-members:
""",
    "Configuration": """
.. autoclass:: utils.raft.config.RaftConfig

   Each field is read from an :doc:`environment variable <variables>`.

.. autofunction:: utils.config.from_environment
""",
    "The server": """
.. autofunction:: utils.rpc.service.run_service

.. autofunction:: utils.observe.logging.configure_logging

.. autofunction:: utils.observe.logging.get_logger

.. autoclass:: utils.rpc.server.RpcServer
   :members: add_registered_method_handlers, start, set_serving, stop

.. autofunction:: utils.raft.io.service_errors.raft_errors
""",
    "The client": """
.. autoclass:: utils.rpc.cluster.ClusterChannel
   :members: call, close
   :undoc-members:

.. autoexception:: utils.rpc.errors.ServiceError

.. autoexception:: utils.rpc.errors.Unavailable
""",
    "Errors": """
.. automodule:: utils.raft.errors
   :members:
""",
}


def page() -> str:
    sections = (f"## {title}\n\n```{{eval-rst}}{directives}```" for title, directives in _SECTIONS.items())
    return "\n\n".join([_INTRODUCTION, *sections])
