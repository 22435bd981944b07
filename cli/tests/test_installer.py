"""Tests of tools/install.py and tools/remind.py, with which `./board` installs. No test reaches a package index."""

import os
from contextlib import redirect_stderr
from pathlib import Path

import install
import pytest
import remind


@pytest.fixture
def pip_conf(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in [name for name in os.environ if name.startswith("PIP_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    return tmp_path / "pip.conf"


@pytest.mark.ci
def test_settings_have_pips_precedence_even_if_pip_is_quiet(pip_conf: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pip_conf.write_text("[global]\nquiet = 2\nsrc = a\n[install]\nsrc = b\n  c\nretries = 1\n[download]\nsrc = d\n")
    monkeypatch.setenv("PIP_RETRIES", "2")
    settings = install.pip_settings()
    assert (settings["src"], settings["retries"]) == ("b\nc", "2")


def test_uv_gets_pips_settings_and_not_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("UV_DEFAULT_INDEX", "http://127.0.0.1/other")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", "/bundle.pem")
    settings = {"index-url": "http://127.0.0.1/simple", "proxy": "http://127.0.0.2", "cert": "/ca.pem", "find-links": "\n/a\n/b"}
    environment = install.uv_environment(settings)
    translated = [environment[name] for name in ("UV_INDEX_URL", "HTTPS_PROXY", "SSL_CERT_FILE", "UV_FIND_LINKS")]
    assert translated == ["http://127.0.0.1/simple", "http://127.0.0.2", "/ca.pem", "/a,/b"]
    assert "UV_DEFAULT_INDEX" not in environment
    assert install.uv_environment({})["SSL_CERT_FILE"] == "/bundle.pem"
    monkeypatch.delenv("UV_CACHE_DIR", raising=False)
    assert install.uv_environment({"cache-dir": "/kept"})["UV_CACHE_DIR"] == "/kept/uv"


@pytest.mark.parametrize("name", ["no_proxy", "NO_PROXY"])
def test_no_proxy_does_not_override_pips_proxy(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setenv(name, "127.0.0.1")
    assert name not in install.uv_environment({"proxy": "http://127.0.0.2"})
    assert install.uv_environment({})[name] == "127.0.0.1"


@pytest.mark.parametrize(
    ("failing", "settings", "expected", "reason"),
    [
        ("", {}, ["fetch uv", "uv"], ""),
        ("fetch uv", {}, ["fetch uv", "pip"], "uv cannot be installed"),
        ("uv", {}, ["fetch uv", "uv", "pip"], "uv has failed"),
        ("pip", {"no-index": "1"}, ["fetch uv", "pip"], "uv would ignore the setting no-index"),
    ],
)
def test_pip_installs_the_same_pins_where_uv_cannot(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    *,
    failing: str,
    settings: dict[str, str],
    expected: list[str],
    reason: str,
) -> None:
    steps = []

    def succeeds(*command: str | Path, **_: object) -> bool:
        if "--only-binary=uv" in command:
            assert command[-1] in install.CONSTRAINTS.read_text("utf-8").splitlines()
            steps.append("fetch uv")
        else:
            assert command[command.index("-c") + 1] in (install.CONSTRAINTS, install.CONSTRAINTS.as_uri())
            assert {"django", "pre-commit", "mypy", "pytest"} <= set(command)  # The group includes two others.
            steps.append(command[command.index("-m") + 1])
        return steps[-1] != failing

    monkeypatch.setattr(install, "succeeds", succeeds)
    monkeypatch.setattr(install, "installed_version", lambda name: "0.1")
    monkeypatch.setattr(install, "pip_settings", lambda: settings)
    monkeypatch.setattr(install, "forget_unfinished_packages", lambda: None)
    assert install.main(["django", "--group=dev"]) == (1 if failing == "pip" else 0)
    assert steps == expected
    assert capsys.readouterr().out.partition("because ")[2].strip() == reason


def test_package_that_was_copied_in_part_counts_as_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "half-1.dist-info").mkdir()
    (tmp_path / "whole-1.dist-info").mkdir()
    (tmp_path / "whole-1.dist-info/INSTALLER").touch()
    monkeypatch.setattr(install.sysconfig, "get_path", lambda name: tmp_path)
    install.forget_unfinished_packages()
    assert [path.name for path in tmp_path.iterdir()] == ["whole-1.dist-info"]


def test_slow_step_is_announced_and_keeps_its_output_and_status(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    reminders = tmp_path / "reminders"
    monkeypatch.setattr(remind, "LINE_SECONDS", 0.01)
    until_reminded = 'until [ -s "$0" ]; do sleep 0.01; done; echo failed >&2; exit 3'
    with reminders.open("w", buffering=1) as file, redirect_stderr(file):
        assert remind.run("waiting", "sh", "-c", until_reminded, str(reminders)) == 3
    assert reminders.read_text().startswith("board: waiting (")
    assert capfd.readouterr().out == "failed\n"
