"""Tests of tools/pinned_uv.py, with which `./board` installs. No test reaches a package index."""

import os
from pathlib import Path

import pinned_uv
import pytest

MIRROR = "http://127.0.0.1/simple"


@pytest.fixture(autouse=True)
def uv_toml(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The only file with settings for uv. The machine's variables for pip and uv are removed."""
    for name in [name for name in os.environ if name.startswith(("PIP_", "UV_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("UV_CONFIG_FILE", str(tmp_path / "uv.toml"))
    return tmp_path / "uv.toml"


@pytest.mark.ci
def test_settings_have_pips_precedence(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "pip").mkdir()
    (tmp_path / "pip/pip.conf").write_text("[global]\nindex-url = of the system\n")
    own = f"[global]\nindex-url = {MIRROR}\ncert = a\n[install]\ncert = b\ntimeout = 1\n[download]\ncert = c\n"
    (tmp_path / "own.conf").write_text(own)
    monkeypatch.setenv("XDG_CONFIG_DIRS", str(tmp_path))
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "own.conf"))
    monkeypatch.setenv("PIP_TIMEOUT", "2")
    settings = pinned_uv.pip_settings()
    assert (settings["index-url"], settings["cert"], settings["timeout"]) == (MIRROR, "b", "2")


def test_uv_gets_pips_settings_and_no_variable_that_overrides_the_pins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("UV_FROZEN", "1")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", "/bundle.pem")
    settings = {"index-url": MIRROR, "proxy": "http://127.0.0.2", "cert": "/ca.pem", "find-links": "\n/a\n/b"}
    environment = pinned_uv.uv_environment(settings)
    translated = [environment[name] for name in ("UV_INDEX_URL", "HTTPS_PROXY", "SSL_CERT_FILE", "UV_FIND_LINKS")]
    assert translated == [MIRROR, "http://127.0.0.2", "/ca.pem", "/a,/b"]
    assert "UV_FROZEN" not in environment
    assert pinned_uv.uv_environment({})["SSL_CERT_FILE"] == "/bundle.pem"


@pytest.mark.parametrize("name", ["no_proxy", "NO_PROXY"])
def test_no_proxy_does_not_override_pips_proxy(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setenv(name, "127.0.0.1")
    assert name not in pinned_uv.uv_environment({"proxy": "http://127.0.0.2"})
    assert pinned_uv.uv_environment({})[name] == "127.0.0.1"


@pytest.mark.parametrize(
    ("variables", "text"),
    [
        ({"UV_DEFAULT_INDEX": f"mine={MIRROR}"}, ""),
        ({"UV_INDEX_URL": MIRROR}, ""),
        ({}, f'index-url = "{MIRROR}"'),
        ({}, f'[[index]]\nurl = "{MIRROR}"\ndefault = true'),
    ],
)
def test_a_mirror_for_uv_serves_pip_too_unless_pip_has_its_own(
    monkeypatch: pytest.MonkeyPatch, uv_toml: Path, variables: dict[str, str], text: str
) -> None:
    uv_toml.write_text(text)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    environment = pinned_uv.pip_environment({})
    assert environment["PIP_INDEX_URL"] == MIRROR
    assert "127.0.0.1" in environment["PIP_TRUSTED_HOST"].split()
    of_pip = {"index-url": "http://127.0.0.2/simple"}
    assert pinned_uv.pip_environment(of_pip)["PIP_INDEX_URL"] == of_pip["index-url"]
    assert of_pip["index-url"] not in pinned_uv.uv_environment(of_pip).values()


def test_pip_also_asks_the_further_indexes_of_uv(uv_toml: Path) -> None:
    uv_toml.write_text(f'[[index]]\nurl = "{MIRROR}"\n[[index]]\nurl = "http://127.0.0.2"\nexplicit = true')
    assert pinned_uv.pip_environment({})["PIP_EXTRA_INDEX_URL"] == MIRROR


def test_uv_does_without_a_cache_that_cannot_be_made(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setenv("HOME", os.devnull)
    assert pinned_uv.uv_cache({}) == {"UV_NO_CACHE": "1"}
    assert pinned_uv.uv_cache({"cache-dir": str(tmp_path)}) == {"UV_CACHE_DIR": str(tmp_path / "uv")}
