"""How the leader writes a command. tests/integration/formats has the commands of earlier releases."""

from bookstore.shop.extensions.order_queue.log_format import COMMAND, encode
from tests.support.formats.samples import QUEUE_COMMANDS
from tests.support.formats.written import GOLDEN, read
from utils.storage.format_levels import FLOOR_LEVEL


def test_every_command_is_written_at_the_floor_level_and_reads_back_whole() -> None:
    for name in read(GOLDEN / f"order_queue_commands-{FLOOR_LEVEL}.json"):
        data = encode(QUEUE_COMMANDS[name])
        assert (data[0], COMMAND.decode(data)) == (FLOOR_LEVEL, QUEUE_COMMANDS[name])


def test_a_plain_order_is_no_larger_than_in_version_6() -> None:
    assert len(encode(QUEUE_COMMANDS["Enqueue"])) <= len(read(GOLDEN / "order_queue_commands-6.json")["Enqueue"])
