"""Keeps the files that list the services in step with services/: Compose's, the chart's values, an alert rule, the Caddyfile."""

import re
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from board_cli.compose import caddyfile, dev_file, generator
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.services import DIRECTORY, ROOT, Service, load

VALUES = ROOT / "deploy/helm/board/values.yaml"
ALERTS = ROOT / "deploy/monitoring/alerts.yml"
# Each of these matches the lines that are rewritten.
ADDRESSES = re.compile(r"(?<=  # The services' addresses, written by `\./board compose`\.\n)( +\w+: \S+\n)+")
CHART_SERVICES = re.compile(r"(?<=\nservices:\n)(  .*\n)+")
ABSENT_SERVICES = re.compile(r"( +(or )?absent\(board_source_up\{service=.*\n)+")


def update() -> list[Path]:
    """Rewrite the files that are outdated, and return them. Raises CliError or OSError, and has then changed none."""
    texts = renewed(list(load(DIRECTORY).values()))
    old = {path: path.read_text("utf-8") for path in texts}
    changes = {path: text for path, text in texts.items() if text != old[path]}
    with ExitStack() as undo:
        for path, text in changes.items():
            write_atomically(path, text)
            undo.callback(write_atomically, path, old[path])
        undo.pop_all()
    return list(changes)


def renewed(services: Sequence[Service]) -> dict[Path, str]:
    """Return the text that each file must have with these services. Raises CliError if one has lost its generated lines."""
    compose_text = generator.FILE.read_text("utf-8")
    if generator.END not in compose_text.partition(generator.BEGIN)[2]:
        raise _damaged(generator.FILE)
    if "&own-board" not in compose_text:  # The generated containers refer to this anchor.
        raise CliError(f"{generator.FILE.name} is that of an earlier release; take this release's, as docs/upgrading.md says")
    texts = {generator.FILE: generator.renewed(compose_text, services)}
    head, _, tail = _around(generator.BASE_FILE, ADDRESSES)
    texts[generator.BASE_FILE] = head + _addresses(services) + tail
    texts[generator.SCALE_FILE] = generator.scale_override(services)
    texts[dev_file.FILE] = dev_file.text(services)
    head, entries, tail = _around(VALUES, CHART_SERVICES)
    texts[VALUES] = head + _chart_entries(entries, services) + tail
    if caddyfile.FILE.exists():
        texts[caddyfile.FILE] = caddyfile.renewed(caddyfile.FILE.read_text("utf-8"), services)
    head, _, tail = _around(ALERTS, ABSENT_SERVICES)
    return texts | {ALERTS: head + _absent_terms(services) + tail}


def _around(path: Path, lines: re.Pattern[str]) -> tuple[str, str, str]:
    """Split the file's text like `str.partition`, at the first match."""
    text = path.read_text("utf-8")
    if (match := lines.search(text)) is None:
        raise _damaged(path)
    return text[: match.start()], match[0], text[match.end() :]


def _damaged(path: Path) -> CliError:
    name = path.relative_to(ROOT)
    return CliError(f"{name} has lost its list of the services, or the comments that mark it; see git diff {name}")


def _addresses(services: Sequence[Service]) -> str:
    urls = {service: f"http://{service.name}:8000" for service in services}
    lines = [f"      {service.variable}_URL: {url}\n" for service, url in urls.items()]
    if replaying := ",".join(f"{service.group}={url}" for service, url in urls.items() if service.replays):
        lines.append(f"      BOARD_REPLAYING: {replaying}\n")
    return "".join(lines)


def _chart_entries(entries: str, services: Sequence[Service]) -> str:
    """Add the entries of new services, and drop those of deleted ones. The others stay as the operator has written them."""
    entry, names = re.compile(r"^  ([\w-]+):.*\n(?:   .*\n)*", re.MULTILINE), {service.name for service in services}
    text = entry.sub(lambda match: match[0] if match[1] in names else "", entries)
    for service in services:
        if service.name not in entry.findall(entries):
            flags = ", database: true" * service.database + ", jobs: true" * service.jobs
            text += f"  {service.name}: {{ replicas: 1, workers: 1{flags} }}\n"
    return text


def _absent_terms(services: Sequence[Service]) -> str:
    sources = [(service.name, process) for service in services for process in ("server", *["jobs"] * service.jobs)]
    terms = (f'absent(board_source_up{{service="{name}", process="{process}"}})\n' for name, process in sources)
    return " " * 10 + f"{' ' * 10}or ".join(terms)
