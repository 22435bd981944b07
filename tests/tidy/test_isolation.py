"""Nothing of the user's own board reaches the tests, and the tests' own settings do."""

import re
from pathlib import Path

import pytest
import run_tests
from board_cli.services import ROOT
from isolation import reaches_tests
from source_tree import contents

# These choose the installation that is tested.
OF_THE_INSTALLATION = {"BOARD_VENV", "PWD", "PYTHON", "TINYKRAFT_COMPILED"}
VARIABLE = (
    r"(?:BOARD|BROKER_LOG|DJANGO|INBOX|KAFKA|OTEL|OUTBOX|TINYKRAFT|TOKEN|VALKEY)_[A-Z_]*[A-Z]|[A-Z_]+_URL"
    r"|ALLOWED_HOSTS|CLUSTER_ID|CONSUMER_STALL_SECONDS|LOG_LEVEL|PYTHON|READING_CHECKS"
)
# Maps the form in which files name a variable to those files. In a Compose file, the user may set every variable.
READERS = {
    f'"({VARIABLE})"': ("broker/src/**/*.py", "cli/src/**/*.py", "libs/*/src/**/*.py", "services/*/src/**/*.py"),
    rf"(?<!\$)\$\{{({VARIABLE})\b": ("board",),
    r"(?<!\$)\$\{([A-Z][A-Z0-9_]*)\b": ("docker-compose.yml", "deploy/compose/*.yml"),
}


@pytest.fixture(scope="module")
def variables_of_the_product() -> set[str]:
    names = set()
    for form, patterns in READERS.items():
        for path in (path for pattern in patterns for path in ROOT.glob(pattern)):
            names.update(re.findall(form, path.read_text("utf-8")))
    return names


def test_no_variable_of_the_product_reaches_the_tests(
    variables_of_the_product: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    names = variables_of_the_product - OF_THE_INSTALLATION
    assert {"BOARD_DATA", "BOARD_SMTP_URL", "DATABASE_URL", "WEB_PORT"} <= names
    for name in names:
        monkeypatch.setenv(name, "of the user")
    assert [name for name, value in run_tests.environment(0).items() if value == "of the user"] == []


def test_the_default_data_directory_is_not_in_the_checkout_and_has_nothing() -> None:
    data = Path(run_tests.environment(0)["BOARD_DATA"])
    assert not data.is_relative_to(ROOT / "data")
    assert not data.exists()


def test_the_settings_of_the_tests_reach_them(variables_of_the_product: set[str]) -> None:
    read_by_tests = set()
    for path in contents(ROOT):
        if path.suffix == ".py" and "tests" in path.relative_to(ROOT).parts:
            read_by_tests.update(re.findall(r'environ\.get\("(BOARD_\w+)"', path.read_text("utf-8")))
    assert "BOARD_MODEL_STEPS" in read_by_tests
    removed = [name for name in read_by_tests - variables_of_the_product if not reaches_tests(name)]
    assert removed == [], "add them to KEPT_PREFIXES in tools/isolation.py"


def test_data_directories_and_environments_of_any_name_are_not_taken_for_source(tmp_path: Path) -> None:
    for name in ("my club/keys/public.pem", "venv-3.12/pyvenv.cfg", "docs/index.md"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    assert contents(tmp_path) == {tmp_path, tmp_path / "docs", tmp_path / "docs/index.md"}
