"""Puts the processes and their faults on the board."""

import msgspec

from lab.board import Board
from lab.faults.injector import Faults
from utils.cluster.topology import ProcessState


def show_processes(board: Board, faults: Faults) -> None:
    """Call this when a process starts, exits or changes health, and when a fault changes."""
    faults.note_restarts()
    states = msgspec.convert(tuple(faults.processes.values()), tuple[ProcessState, ...], from_attributes=True)
    board.put("processes", states)
    board.put("faults", tuple(faults.active.values()))
