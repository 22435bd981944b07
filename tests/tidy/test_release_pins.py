"""Tests `./board release --pins` with the real uv and a package index on loopback, so that no real release can fail them."""

import os
import socket
import threading
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import release_pins

pytestmark = pytest.mark.full

INTEL_MAC = 'sys_platform == "darwin" and platform_machine == "x86_64"'


class Handler(SimpleHTTPRequestHandler):
    def end_headers(self) -> None:
        self.send_header("Cache-Control", "max-age=600")  # A client with a cache would miss the next release.
        super().end_headers()

    def log_message(self, *arguments: object) -> None:
        pass


@dataclass
class Project:
    """A checkout whose only sensitive package is `parser`, and its index (PEP 503)."""

    root: Path
    capsys: pytest.CaptureFixture[str]

    def publish(self, name: str, *versions: str, python: str = ">=3.9", yanked: bool = False) -> None:
        (directory := self.root / "index" / name).mkdir(parents=True, exist_ok=True)
        for version in versions:
            file = f"{name}-{version}-py3-none-any.whl"
            with zipfile.ZipFile(directory / file, "w") as wheel:
                metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\nRequires-Python: {python}\n"
                wheel.writestr(f"{name}-{version}.dist-info/METADATA", metadata)
            with (directory / "index.html").open("a") as page:
                page.write(f'<a href="{file}" data-requires-python="{python}"{" data-yanked" if yanked else ""}>{file}</a>\n')

    def check(self, pins: str, held: str = "") -> tuple[int, list[str]]:
        """Return the exit status, and the lines of the output with single spaces."""
        (self.root / "constraints.txt").write_text(f"# The pins.\n{pins}\n")
        (self.root / release_pins.REASONS).write_text(f'sensitive = ["Parser"]\n{held}')
        status = release_pins.main(self.root)
        return status, [" ".join(line.split()) for line in "".join(self.capsys.readouterr()).splitlines()]

    def failures(self, pins: str, held: str = "") -> list[str]:
        """Return the pin and the newer release of each failure."""
        status, lines = self.check(pins, held)
        failed = [line.partition(" FAILED")[0] for line in lines if " FAILED" in line]
        assert status == bool(failed), lines
        return failed


def hold(pin: str, version: str, reason: str = "It is harmless.") -> str:
    return f'[[held]]\npin = "{pin}"\njudged = ["{version}"]\nreason = "{reason}"\n'


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Project]:
    (tmp_path / "tools").mkdir()
    (tmp_path / "pyproject.toml").write_text('[project]\nrequires-python = ">=3.11"\n')
    for name in [name for name in os.environ if name.startswith("PIP_") or name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=tmp_path / "index")) as server:
        monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)  # With this value, pip reads none of its files.
        monkeypatch.setenv("PIP_INDEX_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("PIP_RETRIES", "0")
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield Project(tmp_path, capsys)
        server.shutdown()


def test_every_newer_release_is_listed_and_only_a_sensitive_one_fails(project: Project) -> None:
    project.publish("parser", "1.9")
    project.publish("linter", "1.0", "2.0")
    pins = "PARSER==1.9\nlinter==1.0"
    assert project.check(pins) == (0, ["linter==1.0 2.0 not sensitive", "1 of 2 pins have a newer release; 0 failed"])
    project.publish("parser", "1.10")
    assert project.failures(pins) == ["parser==1.9 1.10"]


def test_a_reason_holds_only_for_the_release_that_it_judged(project: Project) -> None:
    project.publish("parser", "1.0", "1.1")
    status, lines = project.check("parser==1.0", hold("parser==1.0", "1.1"))
    assert (status, lines[0]) == (0, "parser==1.0 1.1 held: It is harmless.")
    assert project.failures("parser==1.0", hold("parser==1.0", "1.1", reason=" ")) == ["parser==1.0 1.1"]
    project.publish("parser", "1.2")
    assert project.failures("parser==1.0", hold("parser==1.0", "1.1")) == ["parser==1.0 1.2"]


def test_a_new_major_version_hides_no_fix_of_the_pinned_series(project: Project) -> None:
    project.publish("parser", "5.2.1", "6.0")
    assert project.failures("parser==5.2.1", hold("parser==5.2.1", "6.0")) == []
    project.publish("parser", "5.2.2")
    assert project.failures("parser==5.2.1", hold("parser==5.2.1", "6.0")) == ["parser==5.2.1 5.2.2"]


def test_each_pin_with_a_marker_needs_its_own_reason_on_every_machine(project: Project) -> None:
    project.publish("parser", "1.0", "2.0", "3.0")
    pins = f'parser==1.0; {INTEL_MAC}\nparser==2.0; sys_platform != "darwin"'
    assert project.failures(pins) == ["parser==1.0 3.0", "parser==2.0 3.0"]
    assert project.failures(pins, hold("parser==1.0", "3.0")) == ["parser==2.0 3.0"]


def test_yanked_releases_do_not_count_nor_pre_releases_unless_the_pin_is_one(project: Project) -> None:
    project.publish("parser", "1.0", "2.0b1", "2.0b2")
    project.publish("parser", "1.1", yanked=True)
    assert project.failures("parser==1.0") == []
    assert project.failures("parser==2.0b1") == ["parser==2.0b1 2.0b2"]


def test_a_release_for_a_newer_python_counts_and_hides_none_for_the_oldest(project: Project) -> None:
    project.publish("parser", "1.0", "2.0")
    project.publish("parser", "3.0", python=">=3.14")
    assert project.failures("parser==1.0") == ["parser==1.0 2.0", "parser==1.0 3.0"]


def test_local_wheels_do_not_stand_in_for_the_index(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    project.publish("parser", "1.0")
    monkeypatch.setenv("PIP_FIND_LINKS", str((project.root / "index/parser").rename(project.root / "wheels")))
    status, lines = project.check("parser==1.0")
    assert status == 1 and "not compared with the index: uv failed" in lines[0]


@pytest.mark.parametrize(("hangs", "message"), [(False, "uv failed"), (True, "has not answered within 1 s")])
def test_an_index_that_is_down_is_a_failure(project: Project, monkeypatch: pytest.MonkeyPatch, hangs: bool, message: str) -> None:
    with socket.socket() as index:
        index.bind(("127.0.0.1", 0))
        monkeypatch.setenv("PIP_INDEX_URL", f"http://127.0.0.1:{index.getsockname()[1]}")
        if hangs:
            index.listen()
            monkeypatch.setattr(release_pins, "TIMEOUT_SECONDS", 1)
        else:
            index.close()
        status, lines = project.check("parser==1.0")
    assert status == 1 and message in lines[0]


def test_pip_without_an_index_is_a_failure(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    status, lines = project.check("parser==1.0")
    assert status == 1 and "no-index" in lines[0]


@pytest.mark.parametrize("held", ['[[held]]\npin = "parser==1.0"', hold("parser", "1.1"), hold("parser==1.0", "*")])
def test_a_reason_without_exact_versions_is_refused(project: Project, held: str) -> None:
    status, lines = project.check("parser==1.0", held)
    assert status == 1 and "in each [[held]]" in lines[0]


def test_the_policy_of_this_checkout_names_only_its_pins() -> None:
    pins = release_pins.parse_pins((release_pins.ROOT / "constraints.txt").read_text("utf-8"))
    policy = release_pins.read_policy(release_pins.ROOT)
    assert policy.sensitive <= {pin.name for pin in pins}
    assert {pin for pin, _ in policy.reasons} <= pins, f"remove the reasons for other pins from {release_pins.REASONS}"
