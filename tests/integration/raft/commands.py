"""Runs the command `bookstore cluster`."""

import argparse
import contextlib
import io

from bookstore.cli import cluster as command_line
from tests.support.journal import Journal
from tests.support.raft_cluster import Member
from utils.rpc.errors import ServiceError


async def cluster_command(address: str, action: str, *arguments: str, cluster: str = "order_queue") -> tuple[int, str]:
    """Returns the command's exit status, and its output or error message."""
    parser = argparse.ArgumentParser()
    command_line.add_parser(parser.add_subparsers())
    parsed = parser.parse_args(["cluster", "--nodes", address, action, cluster, *arguments])
    with contextlib.redirect_stdout(io.StringIO()) as output:
        try:
            await command_line.act(parsed.nodes, parsed)
        except (SystemExit, ServiceError) as error:
            return 1, str(error)
    return 0, output.getvalue()


async def command(via: Member[Journal], action: str, *arguments: str) -> str:
    status, output = await cluster_command(via.address, action, *arguments)
    assert status == 0, output
    return output


async def failing_command(via: Member[Journal], action: str, *arguments: str) -> str:
    status, output = await cluster_command(via.address, action, *arguments)
    assert status == 1, output
    return output
