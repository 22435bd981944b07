"""Tests that the Helm chart's setup Job and pre-upgrade hook reject an external Valkey that evicts keys.

Valkey holds the services' read models, so an evicted key would be lost data. `ComposeLayout` finds the servers through
environment variables, in any container. `valkey` starts a real server with the given settings.
"""

from argparse import Namespace
from collections.abc import Callable
from pathlib import Path

import pytest
from board_cli.deployment.containers import KUBERNETES_MARK, ComposeLayout
from board_cli.errors import CliError
from board_cli.kubernetes.__main__ import before_upgrade, setup
from peers.valkey import valkey


@pytest.mark.ci
@pytest.mark.parametrize("step", [setup, pytest.param(before_upgrade, marks=pytest.mark.soak)])
def test_external_valkey_with_an_eviction_policy_fails_the_step(
    step: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    with valkey(tmp_path, {"maxmemory-policy": "allkeys-lru"}) as server:
        monkeypatch.setenv("VALKEY_URL", server.url)
        monkeypatch.setenv("ARTICLE_DATABASE_URL", f"sqlite:///{tmp_path}/article.db")
        with pytest.raises(CliError, match="external Valkey"):
            step(ComposeLayout(tmp_path), Namespace(brokers=0))
    assert "set it to noeviction" in capfd.readouterr().err


def test_the_charts_own_valkey_need_not_run_before_an_upgrade(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(KUBERNETES_MARK, "club")  # The Helm release's name, so club-valkey is the chart's own server.
    monkeypatch.setenv("VALKEY_URL", "redis://:secret@club-valkey:6379/0")
    started: list[object] = []
    monkeypatch.setattr("subprocess.run", lambda command, **options: started.append(command))
    before_upgrade(ComposeLayout(tmp_path), Namespace(brokers=0))
    assert started == []
