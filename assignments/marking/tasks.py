"""The assignments. Each has its task in `ASSIGNMENTS`, and a module of the same name here that marks it."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ASSIGNMENTS = ROOT / "assignments"
ASSIGNMENT_NAMES = ("vector_clocks", "raft_rules", "participant", "raft_node")
