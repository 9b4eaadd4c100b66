import pytest

from utils.observe.log_text import parse, render, split_entries

ORDER_ID = "37d2153c9678ff9b1f9ebc49acfae436"
FORGED = "09:30:24.543102 FATAL db-node1                 -        forged"


def line(**fields: object) -> str:
    usual = {"event": "decided", "service": "db_node", "node_id": "db-node1", "level": "info"}
    return render(usual | {"timestamp": "2026-03-01T09:30:24.543102Z"} | fields)


def test_lines_are_aligned_and_leave_out_long_ids_and_empty_fields() -> None:
    assert [
        line(order_id=ORDER_ID, run="041d", trace_id="ab", reasons=[], done=False, stock={"A B": 0}),
        line(node_id="transaction_verification", event="serving", level="warning", term=0, leader_id=None, why="a b"),
        line(event="orders handed out", order_ids=[ORDER_ID]),
    ] == [
        '09:30:24.543102 INFO  db-node1                 37d2153c decided                 done=false stock={"A B"=0}\n',
        '09:30:24.543102 WARN  transaction_verification -        serving                 term=0 why="a b"\n',
        "09:30:24.543102 INFO  db-node1                 -        orders handed out       order_ids=[37d2153c]\n",
    ]


def test_an_error_has_the_whole_order_id() -> None:
    assert line(level="error", order_id=ORDER_ID).endswith(f"  order_id={ORDER_ID}\n")


def test_clocks_are_vectors_with_a_legend_unless_they_count_other_processes() -> None:
    at_d = {"fraud_detection": 1, "orchestrator": 1, "transaction_verification": 2}
    at_e = {"fraud_detection": 2, "orchestrator": 1, "transaction_verification": 3}
    hosts = "hosts=[orchestrator,transaction_verification,fraud_detection,suggestions]"
    ended = line(events="DE", event_clocks={"D": at_d, "E": at_e}, clock=at_e)
    assert ended.endswith(f"  D=[1,2,1,0] E=[1,3,2,0] {hosts}\n")
    assert line(events="", event_clocks={}, clock=at_d).endswith(f"  clock=[1,2,1,0] {hosts}\n")
    assert line(clock={"payment": 2, "orchestrator": 1}).endswith("  clock={orchestrator=1 payment=2}\n")


@pytest.mark.parametrize(
    "control", ["\n", "\r", "\x85", "\u2028", "\x1b[1G", "\x9b1G", "\b", "\u202e", "\ud800"], ids=ascii
)
def test_text_cannot_forge_a_line(control: str) -> None:
    typed = f"x{control}{FORGED}"
    text = line(event=typed, order_id=typed, why=typed, titles=[typed], stock={typed: 1}, exception=typed)
    first, *traceback = text.removesuffix("\n").split("\n")
    assert all(each.isprintable() for each in (first, *traceback))
    assert all(each.startswith("    | ") for each in traceback)
    assert [parse(entry)["level"] for entry in split_entries(text) if entry] == ["info"]


def test_text_cannot_forge_a_field() -> None:
    assert line(why='\\" commit=true').endswith(r'  why="\\\" commit=true"' + "\n")
    assert parse(line(event="one  commit=true").strip())["event"] == "one commit=true"


def test_a_program_can_read_the_level_the_message_and_the_traceback() -> None:
    entry = {
        "level": "critical",
        "event": "the disk has failed for good",
        "exception": "Traceback\n\n  File\nOSError: 5",
    }
    output = line(**entry, path="/data") + "a library's own line"
    assert [parse(text) for text in split_entries(output)] == [entry, {}]
