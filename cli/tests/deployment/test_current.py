"""Which deployment the environment selects, and that no command looks behind its interface."""

import re
from pathlib import Path

import board_cli
import pytest
from board_cli.deployment import containers
from board_cli.deployment.current import deployment
from board_cli.errors import CliError

COMPOSE_BACKUP = "docker compose run --rm -T board backup - > FILE"
HELM_BACKUP = "kubectl exec -i deploy/club-commands -- board backup - > FILE"


@pytest.mark.parametrize(
    ("variables", "command", "refusal"),
    [
        ({containers.MARK: "1"}, COMPOSE_BACKUP, "under Docker Compose"),
        ({containers.KUBERNETES_MARK: "club"}, HELM_BACKUP, "in Kubernetes"),
        ({containers.MARK: "1", containers.KUBERNETES_MARK: "club"}, HELM_BACKUP, "in Kubernetes"),
    ],
)
def test_container_gets_the_advice_of_its_engine(monkeypatch, variables, command, refusal):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert deployment().piped_command("backup - > FILE") == command
    with pytest.raises(CliError, match=refusal):
        deployment().require_offered("down")


def test_without_a_variable_the_board_is_local(tmp_path):
    layout = deployment().layout(tmp_path)
    assert deployment().key_directories(layout) == (tmp_path / "keys", tmp_path / "keys")


def test_only_the_deployments_ask_where_they_run():
    source = Path(board_cli.__file__).parent
    question = re.compile(r"helm_release\(|environ\S*MARK\b|isinstance\(deployment\(")
    asking = {path.relative_to(source).parts[0] for path in source.rglob("*.py") if question.search(path.read_text("utf-8"))}
    # The chart's own jobs need the name of their release.
    assert asking == {"deployment", "kubernetes"}
