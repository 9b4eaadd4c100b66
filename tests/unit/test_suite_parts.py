"""The make targets must run every test file, and no test file may depend on another."""

import re
import shlex
import subprocess
from collections import Counter
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]
# These are pytest's default patterns.
TEST_FILES = [*(ROOT / "tests").rglob("test_*.py"), *(ROOT / "tests").rglob("*_test.py")]


def make(*arguments: str) -> str:
    return subprocess.run(["make", *arguments], cwd=ROOT, capture_output=True, text=True, check=True).stdout


def files_of(target: str) -> Counter[Path]:
    """Reads the target's pytest command, because collecting the tests would import all of them."""
    [command] = re.findall(r' -m pytest .* -n \d+ (?:-m ".*" )?(.*)', make("--dry-run", "--old-file=setup", target))
    files: Counter[Path] = Counter()
    ignored: list[Path] = []
    for argument in shlex.split(command):
        path = ROOT / argument.removeprefix("--ignore=")
        assert path.exists(), f"{target} must select tests by path alone, but has {argument}"
        found = [file for file in TEST_FILES if file.is_relative_to(path)]
        if argument.startswith("--ignore="):
            ignored += found
        else:
            files.update(found)
    return Counter({file: count for file, count in files.items() if file not in ignored})


def test_make_test_and_make_test_all_run_every_test_file_once() -> None:
    assert files_of("test") + files_of("test-all") == Counter(TEST_FILES)


def test_plain_pytest_runs_what_make_test_runs(pytestconfig: pytest.Config) -> None:
    folders = [ROOT / folder for folder in pytestconfig.getini("testpaths")]
    selected = [file for file in TEST_FILES if any(map(file.is_relative_to, folders))]
    assert Counter(selected) == files_of("test")


def test_ci_collects_every_test_file_so_that_only_a_marker_leaves_one_out() -> None:
    assert files_of("test") + files_of("test-integration") == Counter(TEST_FILES)


def test_the_parts_that_make_help_lists_run_every_file_of_test_all_once() -> None:
    parts = re.findall(r"^ +make (test-all-\S+)", make("help"), re.MULTILINE)
    assert sum(map(files_of, parts), Counter[Path]()) == files_of("test-all")


def test_the_scheduled_workflow_runs_every_file_of_test_all_once() -> None:
    workflow = yaml.safe_load((ROOT / ".github/workflows/long-tests.yaml").read_bytes())
    parts = [f"test-all-{part}" for part in workflow["jobs"]["test-all"]["strategy"]["matrix"]["part"]]
    assert sum(map(files_of, parts), Counter[Path]()) == files_of("test-all")


def test_make_help_shows_a_few_targets_first_and_each_described_target_once() -> None:
    groups = [re.findall(r"^  make (\S+)", group, re.MULTILINE) for group in make("help").split("\n\n")]
    described = re.findall(r"^([\w-]+):.*## ", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE)
    assert groups[0][0] == "up"
    assert len(groups[0]) <= 8
    assert sorted(target for group in groups for target in group) == sorted(described)


def test_a_folder_with_the_name_of_a_target_does_not_stop_that_target() -> None:
    assert "-m docs.builder" in make("--dry-run", "--old-file=setup", "docs")


def imports_a_test_file(source: str) -> bool:
    # Parsing every file would take seconds.
    statements = re.findall(r"^ *((?:from [\w.]+ )?import (?:\([^)]*\)|[\w., ]+))", source, re.MULTILINE)
    return any(re.search(r"\btest_", statement) for statement in statements)


@pytest.mark.parametrize(
    "source",
    [
        "from tests.unit.test_books import add",
        "from tests.unit import (\n    words,\n    test_books as books,\n)",
        "def add():\n    import tests.unit.test_books",
        "from .test_books import add",
    ],
)
def test_each_way_to_import_a_test_file_is_found(source: str) -> None:
    assert imports_a_test_file(source)
    assert not imports_a_test_file(source.replace("test_books", "latest_books"))


def test_no_module_imports_a_test_file() -> None:
    modules = [*(ROOT / "tests").rglob("*.py"), *(ROOT / "benchmarks").rglob("*.py")]
    importers = [module for module in modules if imports_a_test_file(module.read_text(encoding="utf-8"))]
    assert not importers, "move what these files import into a helper module or a conftest.py"
