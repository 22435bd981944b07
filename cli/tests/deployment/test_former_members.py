"""Tests that released programs can still call and override the paths and ports as members of `Layout`."""

from dataclasses import dataclass, replace
from pathlib import Path

from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.layout import Layout
from board_cli.deployment.paths import DataPaths
from board_cli.services import SERVICES, Service


def test_former_members_follow_replaced_fields() -> None:
    layout = replace(Layout(Path("/old")), data=Path("/new"), port_base=9000, brokers=1)
    assert layout.lock_file == layout.paths.lock_file == Path("/new/run/lock")
    assert layout.controller_port(broker_id=1) == layout.port_numbers.controller_port(1) == 10093


def test_an_overridden_path_reaches_the_paths_below_it() -> None:
    class SeparateLogs(Layout):
        @property
        def log_directory(self) -> Path:
            return Path("/logs")

    assert SeparateLogs(Path("/data")).paths.log_file("web worker") == Path("/logs/web-worker.log")
    assert Layout(Path("/data")).paths.log_file("web") == Path("/data/log/web.log")


def test_an_overridden_port_reaches_commands_and_environments(tmp_path: Path) -> None:
    @dataclass(frozen=True)
    class Shifted(Layout):
        shift: int = 0

        def web_port(self, service: Service) -> int:
            return super().web_port(service) + self.shift

    layout = Shifted(tmp_path, shift=100)
    worker = next(spec for spec in layout.processes() if spec.name == "article worker")
    assert worker.command[-2:] == ("--health-port", "8111")
    assert layout.service_env(SERVICES["web"])["ARTICLE_URL"] == "http://127.0.0.1:8101"


def test_a_subclass_that_overrides_no_path_has_the_plain_paths() -> None:
    assert DrillLayout(Path("/data")).paths == DataPaths(Path("/data"))


def test_a_patched_port_reaches_the_processes(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(Layout, "valkey_port", 7777)
    assert [spec.port for spec in Layout(tmp_path).processes() if spec.name == "valkey"] == [7777]
