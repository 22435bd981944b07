"""Tests the `routes` of a service's manifest, the Caddyfile that follows from them, and the commands after a mistake."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from board_cli import manifests
from board_cli.compose import caddyfile
from board_cli.services import ROOT, BadManifest, Service, load
from servicekit.rest import route_syntax


def declared(directory: Path, **routes_by_name: list[object]) -> list[Service]:
    for port, (name, routes) in enumerate(routes_by_name.items(), start=8):
        (directory / name).mkdir()
        table = f"[tool.board]\nport = {port}\nroutes = {json.dumps(routes)}\n"
        (directory / name / "pyproject.toml").write_text(f'package = "{name}"\nproject.description = ""\n{table}')
    found = list(load(directory).values())
    manifests.check_routes(found)
    return found


@pytest.mark.parametrize("route", [1, "v1/a", "/login", "/other/v1/a", "/v1/*", "/v1/../livez", "/v1//a", "/v1/{}", "/v1/a b"])
def test_a_wrong_route_is_refused_with_the_syntax(tmp_path: Path, route: object) -> None:
    with pytest.raises(BadManifest, match=r"services/tags/pyproject.toml: .* is not allowed; begin it with /v1/ or /tags/v1/"):
        declared(tmp_path, tags=[route])


@pytest.mark.parametrize("route", ["/v1/a/{id}", "/v1/a/7", "/v1/{name}/{name}", "/v1/a/{tag}"])
def test_two_services_cannot_share_a_path(tmp_path: Path, route: str) -> None:
    with pytest.raises(BadManifest, match=r"of tags overlaps /v1/a/\{id\} of first; .* write /tags/v1/"):
        declared(tmp_path, first=["/v1/a/{id}"], tags=[route])


def test_the_caddyfile_publishes_only_what_is_declared(tmp_path: Path) -> None:
    found = declared(tmp_path, tags=["/v1/tags.json", "/tags/v1/a/{id}"], older=[])
    text = caddyfile.renewed(caddyfile.BEGIN + caddyfile.END, found)
    expression = text.partition("@tags-routes path_regexp `")[2].partition("`")[0]
    paths = ["/v1/tags.json", "/tags/v1/a/7", "/v1/tags-json", "/tags/v1/a/b", "/", ""]
    assert [path for path in paths if re.search(expression, path)] == paths[:2]
    assert "reverse_proxy 127.0.0.1:8008" in text
    assert "reverse_proxy @cacheable 127.0.0.1:8000" in text
    assert "older" not in text
    assert caddyfile.renewed("an operator's own file", found) == "an operator's own file"


@pytest.mark.parametrize(("placeholder", "takes_text"), [("{id}", False), ("{tag_id}", False), ("{name}", True), ("{tag}", True)])
def test_a_placeholder_may_have_any_name(tmp_path: Path, placeholder: str, takes_text: bool) -> None:
    (service,) = declared(tmp_path, tags=[f"/v1/tags/{placeholder}/articles"])
    pattern = re.compile(route_syntax.expression(service.routes[0]))
    assert pattern.fullmatch("/v1/tags/7/articles")
    assert bool(pattern.fullmatch("/v1/tags/kafka/articles")) == takes_text
    assert not pattern.fullmatch("/v1/tags/7/8/articles")


@pytest.mark.full
@pytest.mark.parametrize(
    ("mistake", "message"), [('routes = ["/v1/<tag>"]', "the route '/v1/<tag>' is not allowed"), ("routes = [", "read as TOML")]
)
def test_a_mistake_is_one_line_and_the_board_can_still_be_stopped(tmp_path: Path, mistake: str, message: str) -> None:
    shutil.copytree(ROOT / "cli/src", tmp_path / "cli/src")
    (tmp_path / "services/tags").mkdir(parents=True)
    (tmp_path / "services/tags/pyproject.toml").write_text(f'package = "tags"\n[tool.board]\nport = 8\n{mistake}\n')

    def board(*words: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "board_cli", *words]
        return subprocess.run(command, cwd=tmp_path / "cli/src", capture_output=True, text=True, timeout=60, check=False)

    refused = board("check")
    (line,) = refused.stderr.splitlines()
    assert refused.returncode == 1 and "services/tags/pyproject.toml" in line and message in line
    stopped = board("down", "--data", str(tmp_path / "data"))
    assert stopped.returncode == 0 and message in stopped.stderr


def test_git_merges_the_caddyfiles_of_two_branches_that_add_routes(tmp_path: Path) -> None:
    def text(*added: str) -> str:
        service = Service("tags", "tags", "", 8, routes=("/v1/b", "/v1/d", *added))
        return caddyfile.renewed(caddyfile.BEGIN + caddyfile.END, [service])

    for name, content in {"ours": text("/v1/a"), "base": text(), "theirs": text("/v1/c")}.items():
        (tmp_path / name).write_text(content)
    merged = subprocess.check_output(["git", "merge-file", "--stdout", "ours", "base", "theirs"], cwd=tmp_path, text=True)
    assert merged == text("/v1/a", "/v1/c")
