"""Tests the `routes` of a service's manifest, and the Caddyfile that follows from them."""

import json
from pathlib import Path

import pytest
from board_cli.compose import caddyfile
from board_cli.services import BadManifest, Service, load


def declared(directory: Path, **routes_by_name: list[object]) -> list[Service]:
    for port, (name, routes) in enumerate(routes_by_name.items(), start=8):
        (directory / name).mkdir()
        table = f"[tool.board]\nport = {port}\nroutes = {json.dumps(routes)}\n"
        (directory / name / "pyproject.toml").write_text(f'package = "{name}"\nproject.description = ""\n{table}')
    return list(load(directory).values())


@pytest.mark.parametrize("route", [1, "v1/a", "/login", "/other/v1/a", "/v1/*", "/v1/../livez", "/v1//a", "/v1/{pk}", "/v1/a b"])
def test_a_wrong_route_is_refused_with_the_syntax(tmp_path: Path, route: object) -> None:
    with pytest.raises(BadManifest, match="is not allowed; begin it with /v1/ or /tags/v1/"):
        declared(tmp_path, tags=[route])


@pytest.mark.parametrize("route", ["/v1/a/{id}", "/v1/a/7", "/v1/{name}/{name}"])
def test_two_services_cannot_share_a_path(tmp_path: Path, route: str) -> None:
    with pytest.raises(BadManifest, match=r"of tags overlaps /v1/a/\{id\} of first; .* write /tags/v1/"):
        declared(tmp_path, first=["/v1/a/{id}"], tags=[route])


def test_the_caddyfile_publishes_only_what_is_declared(tmp_path: Path) -> None:
    services = declared(tmp_path, tags=["/v1/tags.json", "/tags/v1/a/{id}"], older=[])
    text = caddyfile.renewed(caddyfile.BEGIN + caddyfile.END, services)
    assert r"path_regexp ^(/v1/tags\.json|/tags/v1/a/[0-9]+)$" in text
    assert "reverse_proxy 127.0.0.1:8008" in text
    assert "older" not in text
    assert caddyfile.renewed("an operator's own file", services) == "an operator's own file"
