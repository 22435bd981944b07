"""Keeps both languages of docs/add-a-consumer.md true, without a board. tests/e2e/test_new_service.py runs the service on one."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from board_cli.__main__ import build_parser
from board_cli.scaffolding.names import NAME_MAX
from board_cli.scaffolding.template import render
from board_cli.services import ROOT, SERVICES
from own_checkout import OwnCheckout

ENGLISH, KOREAN = ((ROOT / "docs" / name).read_text("utf-8") for name in ("add-a-consumer.md", "add-a-consumer.ko.md"))
NAME = "word-count"
# A user who has followed the guide has this service already, and its package would then be refused as a second one.
needs_free_name = pytest.mark.skipif(NAME in SERVICES, reason=f"this checkout has a service {NAME}")


def commands(page: str) -> list[str]:
    return re.findall(r"`((?:\./board|docker compose|\.venv/|sh ) ?[^`]+)`", page)


def test_the_listings_are_the_examples_and_what_the_template_writes() -> None:
    files = {f"services/{NAME}/{path}": text for path, text in render(NAME, 8).items()}
    files |= {f"examples/{path.name}": path.read_text("utf-8") for path in (ROOT / "examples").glob("*.py")}
    listings = dict(re.findall(r"^`(\S+)`:\n\n```python\n(.*?)^```", ENGLISH, re.M | re.S))
    assert len(listings) == ENGLISH.count("```python") == 5
    assert listings == {path: files[path] for path in listings}


def test_both_languages_have_the_same_code_commands_and_references() -> None:
    for pattern in (r"^```\w+\n.*?^```", r"`\S+\.py:\w+`", r"^#+ "):
        assert re.findall(pattern, KOREAN, re.M | re.S) == re.findall(pattern, ENGLISH, re.M | re.S)
    assert commands(KOREAN) == commands(ENGLISH)


def test_the_commands_and_the_functions_that_the_guide_names_exist() -> None:
    calls = re.findall(r"(?:\./board|--rm board) (?!test)([a-z][\w -]*)", "\n".join(commands(ENGLISH)))
    assert len(calls) > 10
    for call in calls:
        build_parser().parse_args(call.split())
    programs = set(re.findall(r"(?:examples/|--rm example )(\w+\.py)", ENGLISH))
    assert programs == {path.name for path in (ROOT / "examples").glob("*.py")}
    for path, name in re.findall(r"`(\S+\.py):(\w+)`", ENGLISH):
        assert re.search(rf"(def|class) {name}\b", (ROOT / path).read_text("utf-8")), f"{path}:{name}"


@pytest.mark.full
@pytest.mark.parametrize("name", ["a", "z" * NAME_MAX])
def test_the_template_passes_ruff_with_any_name(name: str, tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").write_bytes((ROOT / "pyproject.toml").read_bytes())
    for path, text in render(name, 8).items():
        (file := tmp_path / "services" / name / path).parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, "utf-8")
    for arguments in (["check"], ["format", "--check"]):
        subprocess.run([Path(sys.executable).with_name("ruff"), *arguments, "--no-cache"], cwd=tmp_path, check=True)


@pytest.mark.full
@needs_free_name
def test_a_service_is_written_listed_changed_and_removed_as_the_guide_says(tmp_path: Path) -> None:
    checkout = OwnCheckout(tmp_path)
    checkout.must("compose")
    lists = [tmp_path / "docker-compose.yml", tmp_path / "docker-compose.scale.yml", *tmp_path.glob("deploy/**/*.y*ml")]
    before = [path.read_text("utf-8") for path in lists]

    assert f"curl 127.0.0.1:8000/{NAME}/v1/articles" in checkout.must("new-service", NAME)
    assert checkout.must("compose") == "docker-compose.yml was up to date\n"
    containers = yaml.safe_load(lists[0].read_text("utf-8"))["services"]
    assert {NAME, f"{NAME}-worker", f"{NAME}-migrate"} < containers.keys()
    base = yaml.safe_load((tmp_path / "deploy/compose/base.yml").read_text("utf-8"))
    environment = base["services"]["service"]["environment"]
    assert environment["WORD_COUNT_URL"] == f"http://{NAME}:8000"
    assert environment["BOARD_REPLAYING"] == f"{NAME}=http://{NAME}:8000"
    values = yaml.safe_load((tmp_path / "deploy/helm/board/values.yaml").read_text("utf-8"))
    assert values["services"][NAME] == {"replicas": 1, "workers": 1, "database": True}
    assert f'or absent(board_source_up{{service="{NAME}"' in (tmp_path / "deploy/monitoring/alerts.yml").read_text("utf-8")

    for diff in re.findall(r"^```diff\n(.*?)^```", ENGLISH, re.M | re.S):
        checkout.apply(diff)
    # The new field is the only change, so the template's migration matches its model.
    assert re.findall(r"^ +[-+~] (.*)", checkout.must("makemigrations", NAME), re.M) == ["Add field letters to article"]
    assert (tmp_path / f"services/{NAME}/src/word_count/migrations/0002_article_letters.py").exists()

    (tmp_path / "services" / NAME).rename(tmp_path / "removed")
    checkout.must("compose")
    assert [path.read_text("utf-8") for path in lists] == before
