"""Renders cli/service_template. Its files end with .tpl, so that no tool takes them for sources or for a service."""

from pathlib import Path
from string import Template

from board_cli.scaffolding.names import package_of
from board_cli.services import ROOT

DIRECTORY = ROOT / "cli/service_template"


def render(name: str, port: int) -> dict[Path, str]:
    """Return the text of each file of a new service, by its path below the service's directory."""
    values = {"name": name, "package": package_of(name), "port": str(port)}
    files = {}
    for source in sorted(DIRECTORY.rglob("*.tpl")):
        parts = source.relative_to(DIRECTORY).with_suffix("").parts
        path = Path(*(values["package"] if part == "package" else part for part in parts))
        files[path] = Template(source.read_text("utf-8")).substitute(values)
    return files
