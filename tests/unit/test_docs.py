"""The manual is short, names only files and tests that exist, and agrees with the code."""

import re
import runpy
import subprocess
from textwrap import indent

import pytest
import yaml

from assignments.marking.tasks import ASSIGNMENT_NAMES
from bookstore.shop.rules.record.disputes import DisputeStatus
from bookstore.shop.rules.record.order_states import TRANSITIONS, FulfilmentState, PaymentState
from docs.builder import python, source_links, variables
from docs.builder.pages import HOME, INDEX, PROJECT, ROOT, navigation, read, written_pages
from tests.support import demonstration
from tests.support.manual import build

FOLDERS = sorted({path.parent.name for path in ROOT.glob("*/__init__.py")} | {"docs", "docker"})
PATTERNS = ("*.md", *(f"{folder}/**/*.md" for folder in FOLDERS))
MARKDOWN = sorted(str(page.relative_to(ROOT)) for pattern in PATTERNS for page in ROOT.glob(pattern))


@pytest.mark.parametrize("page", written_pages())
def test_a_page_names_only_files_that_exist(page):
    """`make check` covers the links."""
    named = re.findall(rf"`((?:{'|'.join(FOLDERS)})/[\w./-]+)`", read(page))
    assert [path for path in named if not (ROOT / path).exists()] == []


def test_the_development_guide_explains_every_dependency():
    table = (ROOT / "docs/develop/recipes.md").read_text().partition("## Dependencies")[2]
    explained = {name for row in re.findall(r"^\| (.*?) \|", table, re.MULTILINE) for name in row.split(", ")}
    # A requirement with a marker only limits the version of another dependency.
    required = {re.match(r"[\w-]+", line)[0] for line in PROJECT["project"]["dependencies"] if ";" not in line}
    assert {re.sub(r"^opentelemetry-.*", "opentelemetry-*", name) for name in required} <= explained


def test_the_guide_to_orders_has_the_transitions_of_the_code():
    section = (ROOT / "docs/develop/shop.md").read_text().partition("## States")[2].partition("\n## ")[0]
    for state in (*PaymentState, *FulfilmentState):
        targets = {target for row in TRANSITIONS.values() if state in row.sources for target in row.targets}
        (shown,) = re.findall(rf"^\| {state} \|.*\|(.*)\|$", section, re.MULTILINE)
        assert shown.strip() == ", ".join(other for other in type(state) if other in targets), state
    assert ", ".join(DisputeStatus) in " ".join(section.split())


def test_the_example_of_a_test_passes(tmp_path):
    (example,) = re.findall(r"```python\n(.*?)```", read("docs/develop/editing.md"), re.DOTALL)
    file = tmp_path / "test_bulk_orders.py"
    file.write_text(example)
    (test,) = (value for name, value in runpy.run_path(str(file)).items() if name.startswith("test_"))
    test()


def test_the_example_of_a_test_with_a_whole_bookstore_is_one_of_the_tests():
    (example,) = re.findall(r"```python\n(.*?)```", read("docs/develop/tests.md"), re.DOTALL)
    _docstring, _, code = read("tests/e2e/test_dead_leader.py").partition("\n\n")
    assert example == code


def excerpts():
    """Returns the file and the code of each excerpt in the tour."""
    tour = (ROOT / "docs/learn/tour.md").read_text()
    found = re.findall(r"^\[`([\w/]+\.py)`\]\(\.\./\.\./\1\)\n\n```python\n(.*?)^```", tour, re.MULTILINE | re.DOTALL)
    assert len(found) == tour.count("```python") > 0, "each excerpt follows a link to its file"
    return found


@pytest.mark.parametrize(("path", "code"), excerpts(), ids=[path for path, _ in excerpts()])
def test_an_excerpt_of_the_tour_equals_its_source(path, code):
    source = "\n" + (ROOT / path).read_text()
    # The tour removes the indentation that all lines share, and a line of dots stands for omitted lines.
    patterns = (
        "\n" + "(?:.*\n)+?".join(re.escape(indent(part, " " * width)) for part in re.split(r"(?m)^ *\.\.\.\n", code))
        for width in range(0, 24, 4)
    )
    assert any(re.search(pattern, source) for pattern in patterns), f"update docs/learn/tour.md from {path}:\n{code}"


def test_the_tour_quotes_only_the_checkout():
    assert [path for path, _ in excerpts() if path.startswith("bookstore/")] == []


def test_each_requirement_names_a_test_that_exists():
    rows = re.findall(r"^(\d+)\. (.*\n(?:\n| .*\n)*)", read("docs/learn/requirements.md"), re.MULTILINE)
    assert [int(number) for number, _ in rows] == list(range(1, 35))
    for number, row in rows:
        tests = re.findall(r"- Test: \[(.*)\]\(\.\./\.\./(tests/[\w/]+\.py)\)", row)
        assert tests, f"requirement {number} names no test"
        for sentence, path in tests:
            words = re.findall(r"\w+", sentence.removeprefix("Guarantee ").replace("'", "").lower())
            name = "_".join(["test", *words])
            assert f"def {name}(" in read(path), f"{path} has no {name}"


def test_the_architecture_diagram_has_the_ports_of_compose_and_a_protocol_on_each_arrow():
    diagram = read(HOME).partition("```mermaid")[2].partition("```")[0]
    services = yaml.safe_load(read("docker-compose.yaml"))["services"]
    shown = re.findall(r"\[\(?(\w+)[^]]*<br/>:500(\d\d)(?:\W500(\d\d))?", diagram)
    assert len(shown) == 6
    for package, first, last in shown:
        ports = [service["ports"] for name, service in services.items() if name.replace("-", "_").startswith(package)]
        published = re.findall(r"500}(\d\d):", str(ports[:3]))
        assert (first, last or first) == (published[0], published[-1]), package
    assert set(re.findall(r"(?:-->|<-\.)\|?(\w*)", diagram)) == {"REST", "gRPC", "SQL"}


def test_every_page_is_in_the_navigation_once():
    listed = [page for section in navigation().values() for page in section]
    assert sorted([HOME, INDEX, *listed]) == sorted(written_pages())


def test_the_booksellers_pages_name_no_source_file():
    source = rf"[\w/]+\.(?:py|proto|js)\b|\]\(\.\./\.\./(?:{'|'.join(FOLDERS)})\b"
    pages = [page for page in MARKDOWN if page.startswith("docs/shop/")]
    assert [(page, name) for page in pages for name in re.findall(source, read(page))] == []


def test_only_the_changelog_names_the_commit_of_a_release():
    commits = re.findall(r"\b([0-9a-f]{7})[0-9a-f]*\b", read("CHANGELOG.md"))
    assert [page for page in MARKDOWN if any(commit in read(page) for commit in commits)] == ["CHANGELOG.md"]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    pages = {
        HOME: "# Home\n[file](utils/config.py#L2)\n```{toctree}\n:glob:\ndocs/*/*\n```",
        "docs/learn/raft.md": "# Raft\n## Using it",
        "docs/reference/variables.md": "# Variables",
        "docs/reference/python.md": python.page(),
    }
    result = build(pages, folder)
    assert result.returncode == 0, result.stderr
    return folder


def test_the_site_shows_a_linked_source_file(site):
    assert 'href="source/utils/config.py.html#L-2"' in (site / "README.html").read_text()
    assert 'id="L-2"' in (site / "source/utils/config.py.html").read_text()


def test_the_python_reference_has_what_the_counter_imports_and_the_required_timeout(site):
    page = (site / "docs/reference/python.html").read_text()
    program = read("examples/counter.py") + read("examples/counter_client.py")
    for module, names in re.findall(r"^from (utils\S+) import (.*)", program, re.MULTILINE):
        assert [name for name in names.split(", ") if f'id="{module}.{name}"' not in page] == []
    assert "read_barrier(*,timeout_s:float,allow_follower:bool=False" in re.sub(r"<[^>]*>|\s", "", page)


def test_a_linked_folder_publishes_no_answer_to_an_assignment():
    files = source_links.published_files("tests/faults")
    assert "tests/faults/model/scenarios.py" in files
    answer = r"def grants_vote\(voted_for|def on_request_vote|class (Model)?Participant\b|>= \(own_term, "
    assert [file for file in files if "solutions" in file or re.search(answer, read(file))] == []
    tasks = {f"assignments/{name}.py" for name in ("__init__", *ASSIGNMENT_NAMES)}
    assert set(source_links.published_files("assignments")) == tasks


def test_a_zip_download_publishes_a_folders_code_without_secrets_or_answers(tmp_path, monkeypatch):
    (tmp_path / "assignments/marking").mkdir(parents=True)
    for name in ("task.py", "secrets.yaml", ".env", "marking/mistakes.py"):
        (tmp_path / "assignments" / name).touch()
    monkeypatch.setattr(source_links, "ROOT", tmp_path)
    assert source_links.published_files("assignments") == ["assignments/task.py"]


def test_a_variable_of_several_services_has_one_meaning_and_each_default_once():
    (entry,) = re.findall(r"### BIND_HOST\n\n(.*?)\n\n#", variables.page(), re.DOTALL)
    meaning, table = entry.split("\n\n")
    assert meaning.startswith("The IP address or host name to listen on.")
    assert re.findall(r"Default: `(.*?)`", table) == ["127.0.0.1"]
    assert re.search(r"\[utils/raft\].* Optional", table)
    assert re.search(r"\[bookstore/back_office\].* Default: `127.0.0.1`", table)


def test_the_site_fails_on_each_kind_of_broken_link():
    working = ["#home", "other.md#a-heading", "Makefile", "utils/raft", "utils/config.py#L1"]
    broken = ["absent.md", "other.md#no-heading", "utils/absent.py", "#nowhere", "#other", "#tests"]
    broken += ["assignments/marking/solutions", "assignments/marking/raft_node/solutions/plain.py"]
    links = " ".join(f"[link]({target})" for target in working + broken)
    pages = {
        HOME: f"# Home\n{links} ![image](absent.png)\n```{{toctree}}\nother\n```",
        "other.md": "# Other\n## A heading",
    }
    result = build(pages)
    warnings = re.findall(r"WARNING: .*: '?([\w./-]+)", result.stderr)
    assert sorted(warnings) == sorted(target.split("#")[-1] for target in [*broken, "absent.png"]), result.stderr
    assert result.returncode == 1


def test_the_demonstration_shows_the_logs_of_containers_in_the_order_of_their_events():
    """Services write their logs in batches, so Docker can receive a decision before the vote that led to it."""
    docker = """docker() {
        case "$*" in *--timestamps*) first="12:00:00.3 " second="12:00:00.4 ";; esac
        echo "${first}12:00:00.2 decision"; echo "${second}12:00:00.1 vote"
    }
    """
    shown = subprocess.check_output(["bash", "-c", f"{docker}{demonstration.COMPOSE}logs"], text=True)
    assert shown.splitlines() == ["12:00:00.1 vote", "12:00:00.2 decision"]
