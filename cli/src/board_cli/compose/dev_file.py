"""Writes docker-compose.dev.yml, the override file with which the containers run the checkout's source (ADR 0156)."""

from collections.abc import Sequence
from string import Template

from board_cli.compose.generator import has_parent
from board_cli.services import ROOT, Service

FILE = ROOT / "docker-compose.dev.yml"
LIBRARIES = ("celery", "cluster", "events", "lessons", "rules", "servicekit", "wire")
# In a Template, $$ stands for one dollar sign.
HEAD = Template("""\
# Runs the services from your checkout, with debug pages, and restarts them when you save a file. Written by `./board compose`.
# Turn it on with `sh deploy/reload.sh`, and off with `sh deploy/reload.sh off`. See docs/developing.md.

# With -f, the next command without -f would run the images' old code.
x-required: $${BOARD_RELOAD:?do not name this file with -f, but run sh deploy/reload.sh}

x-environment: &environment
  # These come before the code in the image.
  PYTHONPATH: "$python_path"

x-source: &source
  environment: *environment
  # With z, SELinux lets the containers read the files.
  volumes:
    - ./cli:/checkout/cli:ro,z
    - ./libs:/checkout/libs:ro,z
    - ./services:/checkout/services:ro,z

x-reloading: &reloading
  <<: *source
  environment:
    <<: *environment
    BOARD_DEBUG: "on"
    PYTHONBREAKPOINT: board_cli.running.processes.foreground.enter_debugger
  init: true
  # For breakpoint(): docker compose attach NAME
  stdin_open: true
  tty: true

services:
  # Some commands write into the checkout. The entry point runs those as its owner, and all others as the user board.
  board:
    environment: *environment
    volumes: [".:/checkout:z"]
    user: root
    entrypoint: [python3, -m, board_cli.compose.dev_command]
  drills: *source
  purge: *source
  republish: *source
  restore: *source
  # This container builds the image of `board`, in which `manage web messages` needs Babel.
  web-keys:
    build: { args: { TOOLS: babel } }
""")


def text(services: Sequence[Service]) -> str:
    members = ["cli"]
    members += [f"libs/{name}" for name in LIBRARIES]
    members += [f"services/{service.name}" for service in services]
    # In a quoted string of YAML, a backslash joins two lines.
    python_path = ":\\\n    ".join(f"/checkout/{member}/src" for member in members)
    return HEAD.substitute(python_path=python_path) + "".join(map(_containers, services))


def _containers(service: Service) -> str:
    lines = [""]
    if service.database:
        lines.append(f"  {service.name}-migrate: *source")
    containers = {"server": service.name, "worker": f"{service.name}-worker"}
    if service.jobs:
        containers["jobs"] = f"{service.name}-jobs"
    for role, container in containers.items():
        entrypoint = ["python3", "-m", "board_cli.compose.reloader"]
        if has_parent(service, role):
            entrypoint.append("--drills")
        entrypoint.append(service.name)
        lines.append(f"  {container}:")
        lines.append("    <<: *reloading")
        lines.append(f"    entrypoint: [{', '.join(entrypoint)}]")
    return "\n".join(lines) + "\n"
