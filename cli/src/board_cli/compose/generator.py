"""Generates what the Compose files say about the services. deploy/compose/README.md has a map of those files.

`renewed` writes the containers and volumes of docker-compose.yml between the markers BEGIN and END (ADR 0155).
In the YAML templates below, a word such as @MOUNTS is a placeholder. `service.keys` is true for the one
service, web, that has the signing keys and serves the pages.
"""

import re
from collections.abc import Iterable
from textwrap import indent

from board_cli import __version__
from board_cli.deployment.containers import BROKERS_DIRECTORY, EXTRAS_VARIABLE, PASSWORDS, SECRETS, database_env
from board_cli.deployment.membership import BROKERS
from board_cli.errors import CliError
from board_cli.services import EXTRAS, ROOT, Service

FILE = ROOT / "docker-compose.yml"
SCALE_FILE = ROOT / "docker-compose.scale.yml"
BASE_FILE = ROOT / "deploy/compose/base.yml"
BEGIN = "  # Below: written by `./board compose` from the table [tool.board] of each service's pyproject.toml.\n"
END = "  # Above: written by `./board compose`.\n"
NUMBER = "${BOARD_NUMBER:-}"  # A further board on one machine has this digit before its ports.
# With 0, the core runs alone. It is the number of replicas, because `up` then also removes those that are running.
EXTRAS_REPLICAS = "${BOARD_EXTRAS:-1}"
# Drills stop and observe this service. So its server and its worker run below a parent process, as the brokers do.
DRILLED_SERVICE = "popular"
_SECRET_HOLDERS = ("authority", "brokers", "valkey", "admin")  # Besides the services, these have a volume of secrets.

_EXTENDS_SERVICE = "extends: { file: deploy/compose/base.yml, service: service }"
# The lines with which a service's container begins. The anchors `server` and `worker` stand at the top of the Compose file.
_ROLE_LINES = {
    "keys": [_EXTENDS_SERVICE, "entrypoint: [sh, -ec]", "command: [/opt/board/scripts/keys.sh]"],
    "migrate": [_EXTENDS_SERVICE, "command: [migrate, --no-input]"],
    "server": ["<<: *server"],
    "worker": ["<<: *worker"],
    "jobs": ["<<: *worker", 'command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]'],
}
_KEYS_AND_UPLOADS = """\
# Only web and the commands get the keys that sign tokens and cookies, and the login for a bucket in BOARD_UPLOADS.
TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
DJANGO_SECRET_KEY_FILE: /keys/private/secret
AWS_ACCESS_KEY_ID:
AWS_SECRET_ACCESS_KEY:
AWS_SESSION_TOKEN:
AWS_ENDPOINT_URL:
AWS_DEFAULT_REGION:
AWS_REQUEST_CHECKSUM_CALCULATION:
AWS_RESPONSE_CHECKSUM_VALIDATION:
"""
_MAIL = """\
# The mail server's address has a password, so no other service gets it.
BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}
"""
_EXTRAS = f"{EXTRAS_VARIABLE}: {EXTRAS_REPLICAS}\n"
_CONTROL = """\
# The pages start drills through the container `drills`. It writes the token only while drills are on.
BOARD_CONTROL_URL: http://drills:8016
BOARD_CONTROL_TOKEN_FILE: /data/run/control-token
"""
SECURING = """
  # Writes the certificates and passwords into a volume for each recipient. Brokers and Valkey are replaced together with this
  # container, so it has no service's code, and knows only the built-in services.
  secrets:
    extends: { file: deploy/compose/base.yml, service: ours }
    build: { context: ., target: secrets }
    image: board/secrets:${COMPOSE_PROJECT_NAME}
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/secrets.sh]
    init: true
    restart: unless-stopped
    environment:
      BOARD_SECURE: ${BOARD_SECURE:-}
      BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
    volumes:
      - private-keys:/keys/private
      @HOLDERS
    depends_on: { board-scripts: *completed }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /tmp/written]

  # Sets the ACLs, and writes the logins of added services into their volumes.
  acls: &kafka-setup
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/topics:${COMPOSE_PROJECT_NAME}
    # Only root can write into a new volume.
    user: root
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/acls.sh]
    environment:
      BOARD_COMMAND: docker compose run --rm board
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes:
      @SETUP
    depends_on: { secrets: *healthy, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }
"""
TOPICS_ONCE = """
  # Creates the topics, and exits.
  topics:
    <<: *kafka-setup
    build: { context: ., target: topics }
    entrypoint: [python3, -m, board_cli.compose.topics]
    command: []
    depends_on: { acls: *completed, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }
"""
DATABASES_ONCE = """
  databases:
    extends: { file: deploy/compose/base.yml, service: logged }
    image: postgres:17
    entrypoint: [sh, -ec]
    command: [sh /run/postgresql/scripts/databases.sh @DATABASES]
    environment: { PGHOST: /run/postgresql, PGUSER: board, PGDATABASE: postgres }
    volumes:
      # The image declares a volume here. Without a mount, each new container would leave an anonymous volume behind.
      - { type: tmpfs, target: /var/lib/postgresql/data }
      - postgres-socket:/run/postgresql
      @PASSWORDS
    depends_on: { postgres: *healthy }
"""
COMMANDS = """
  # Runs the commands of ./board. Its profile keeps `up` from starting it. It depends on no server, because `run` would then
  # start a broker that was stopped on purpose, and replace containers when the shell lacks their original ports.
  board:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    profiles: [commands]
    entrypoint: [python3, -m, board_cli]
    command: [--help]
    environment: &commands-environment
      BOARD_IN_COMPOSE: "1"
      BOARD_COMMAND: docker compose run --rm board
      @KEYS
    volumes: &commands-volumes
      - data:/data
      - ledger:/data/ledger
      - public-keys:/keys/public:ro
      - private-keys:/keys/private:ro
      - admin-secrets:/secrets:ro
      - drill-key:/drill-key
      @LOGS
      - broker-4:/brokers/broker-4
      @MOUNTS
    depends_on: *own-board
"""
RESTORING = """
  # Unlike `board`, it may write the keys. It needs databases that nothing has migrated.
  restore:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    profiles: [commands]
    entrypoint: [python3, -m, board_cli, restore]
    command: ["-"]
    environment: *commands-environment
    volumes:
      - data:/data
      - public-keys:/keys/public
      - private-keys:/keys/private
      @MOUNTS
    depends_on: { databases: *completed }

  # Sends restored data to Kafka. `up --wait` fails if a container exits that nothing depends on, so the jobs depend on this one.
  republish:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/republish.sh]
    environment: *commands-environment
    volumes:
      - data:/data
      - public-keys:/keys/public:ro
      - private-keys:/keys/private:ro
      - admin-secrets:/secrets:ro
      @MOUNTS
    depends_on:
      @STARTED
"""
PURGING = """
  # Periodically erases deleted data from all files, and makes the nightly backups.
  purge:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    restart: unless-stopped
    entrypoint: [python3, -m, board_cli, purge]
    command: [--watch]
    environment:
      <<: *commands-environment
      BOARD_PURGE_SECONDS: ${BOARD_PURGE_SECONDS:-}
      BOARD_PURGE_LOCK_SECONDS: ${BOARD_PURGE_LOCK_SECONDS:-}
    volumes: *commands-volumes
    depends_on: { republish: *completed }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -s, /data/purge/schedule.json]
"""
DRILLING = """
  # Runs the drills (failure experiments) that the pages start. Where drills are off, it only sleeps.
  drills:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    restart: unless-stopped
    entrypoint: [python3, -m, board_cli.supervisor.compose_control]
    command: []
    environment: *commands-environment
    volumes: *commands-volumes
    depends_on: { republish: *completed, broker-4: *started }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /dev/shm/ready]
"""
SCALING = """\
# Lets services have replicas, by giving each service a range of ten ports in place of one. Written by `./board compose`.
#   docker compose -f docker-compose.yml -f docker-compose.scale.yml up --build --wait --scale web=2 --scale article=2
# `docker compose port --index 2 web 8000` prints the address of a replica. See docs/replicas.md.
services:
"""


def scale_override(services: Iterable[Service]) -> str:
    text = SCALING
    for service in services:
        first_port = 8000 + 10 * service.port
        ports = f"${{{service.variable}_PORTS:-{NUMBER}{first_port}-{NUMBER}{first_port + 9}}}"
        text += f'  {service.name}:\n    ports: !override ["{_address(service)}:{ports}:8000"]\n'
    return text


def _address(service: Service) -> str:
    """Return the address at which a service is published. Only the pages may be opened to other machines."""
    return "${WEB_ADDRESS:-127.0.0.1}" if service.keys else "127.0.0.1"


def renewed(text: str, services: Iterable[Service]) -> str:
    """Return the text of docker-compose.yml with its generated part replaced. That omits the containers which stand above it.

    Raises CliError if one of those lacks the database that its service has.
    """
    head, _, rest = text.partition(BEGIN)
    _, _, tail = rest.partition(END)
    assert tail, f"{FILE} has lost its marks: {BEGIN.strip()} … {END.strip()}"
    services = list(services)
    written_by_hand = _container_names(head)
    containers = ""
    for service in services:
        if service.name in written_by_hand:
            _require_database(service, head)
        for role in _roles(service):
            if _container_name(service, role) not in written_by_hand:
                containers += _container(service, role) + _ports(service, role)
    containers += _supporting_containers(services)
    volumes = [f"  {service.name}-password:\n" for service in services if service.database]
    volumes += [f"  {holder}-secrets:\n" for holder in _SECRET_HOLDERS]
    volumes += [f"  {service.name}-client:\n" for service in services]
    return "".join([head, BEGIN, containers, "\nvolumes:\n", *volumes, END, tail])


def _container_names(text: str) -> list[str]:
    _, _, containers = text.partition("\nservices:\n")
    return re.findall(r"^  ([\w-]+):", containers, re.MULTILINE)


def _require_database(service: Service, head: str) -> None:
    """Raise CliError if the service has a database, and its hand-written containers do not connect to it."""
    if service.database and _password(service) not in head:
        raise CliError(
            f"{service.name} has a database in [tool.board], but not in {FILE.name}; "
            f"give {service.name} and {service.name}-worker the environment, volumes and depends_on that article has there"
        )


def _ports(service: Service, role: str) -> str:
    if role != "server":
        return ""
    port = f"${{{service.variable}_PORT:-{NUMBER}{8000 + service.port}}}"
    return f'    ports: ["{_address(service)}:{port}:8000"]\n'


def _supporting_containers(services: list[Service]) -> str:
    """Return the containers that belong to no single service."""
    owners = [service for service in services if service.database]
    holders = [f"{holder}-secrets:{SECRETS}/{holder}" for holder in _SECRET_HOLDERS]
    holders += [f"{service.name}-client:{SECRETS}/services/{service.name}" for service in services if service.is_built_in]
    added = [f"{service.name}-client:/clients/{service.name}" for service in services if not service.is_built_in]
    started = [f"{service.name}{suffix}: *started" for service in services for suffix in ("", "-worker")]
    values = {
        "@HOLDERS": _items(holders),
        "@SETUP": _items([f"admin-secrets:{SECRETS}:ro", *added]),
        "@KEYS": "\n      ".join((_EXTRAS + _KEYS_AND_UPLOADS).splitlines()),
        "@DATABASES": " ".join(owner.name for owner in owners),
        "@PASSWORDS": _items(_password(owner) for owner in owners),
        "@MOUNTS": _items(f"{_password(owner)}:ro" for owner in owners),
        "@LOGS": _items(f"broker-{node}:{BROKERS_DIRECTORY}/broker-{node}:ro" for node in range(1, BROKERS + 1)),
        "@STARTED": "\n      ".join(started),
    }
    template = SECURING + TOPICS_ONCE + DATABASES_ONCE + COMMANDS + RESTORING + PURGING + DRILLING
    return re.sub("|".join(values), lambda placeholder: values[placeholder[0]], template)


def _items(mounts: Iterable[str]) -> str:
    """Return the lines of a container's list of volumes, without the indentation of the first."""
    return "\n      ".join(f"- {mount}" for mount in mounts)


def _password(service: Service) -> str:
    """Return the mount of the volume with the password of a service's database role."""
    return f"{service.name}-password:{PASSWORDS}/{service.name}"


def _roles(service: Service) -> list[str]:
    """Return the roles of a service's containers, in the order in which they start. The first builds the image."""
    has_role = {"keys": service.keys, "migrate": service.database, "server": True, "worker": True, "jobs": service.jobs}
    return [role for role in has_role if has_role[role]]


def _container_name(service: Service, role: str) -> str:
    return service.name if role == "server" else f"{service.name}-{role}"


def _container(service: Service, role: str) -> str:
    lines = [*_ROLE_LINES[role], f"image: board/{service.name}:${{COMPOSE_PROJECT_NAME}}"]
    if role == _roles(service)[0]:
        # Compose runs the image by its project's tag, which no other clone builds, and the Helm chart by this further tag.
        tags = f'tags: ["board{NUMBER}/{service.name}:{__version__}"]'
        lines.append(f"build: {{ context: ., target: service, args: {{ MEMBER: {service.name} }}, {tags} }}")
    # The database of a service that is off is still migrated, because backups and purges include it.
    if service.name in EXTRAS and role != "migrate":
        lines.append(f'deploy: {{ replicas: "{EXTRAS_REPLICAS}" }}')
    if has_parent(service, role):
        lines.append("entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]")
    lines += _environment(service, role).splitlines()
    lines.append("volumes:")
    lines += [f"  - {mount}" for mount in _mounts(service, role)]
    conditions = ", ".join(f"{other}: *{condition}" for other, condition in _dependencies(service, role).items())
    lines.append(f"depends_on: {{ {conditions} }}")
    return f"\n  {_container_name(service, role)}:\n" + "".join(f"    {line}\n" for line in lines)


def _environment(service: Service, role: str) -> str:
    """Return the YAML of the variables that a container has besides those of base.yml, or "" if there are none."""
    database = database_env(service) if service.database else {}
    variables = "".join(f"{variable}: {value}\n" for variable, value in database.items())
    if role == "keys":  # This is web's first container, so the others can refer to its anchor.
        return "environment: &pages-environment\n" + indent(variables + _KEYS_AND_UPLOADS, "  ")
    if service.keys:
        additions = {"server": _EXTRAS + _MAIL + _CONTROL, "worker": _EXTRAS + _MAIL + _CONTROL}
        variables = "<<: *pages-environment\n" + additions.get(role, "")
    return "environment:\n" + indent(variables, "  ") if variables else ""


def has_parent(service: Service, role: str) -> bool:
    """Return whether the container runs below a parent process, through which drills and the console's actions stop it."""
    if role == "worker":
        return service.group is not None
    return role == "server" and service.name == DRILLED_SERVICE


def _mounts(service: Service, role: str) -> list[str]:
    mounts = ["public-keys:/keys/public", "private-keys:/keys/private"] if service.keys else ["public-keys:/keys/public:ro"]
    mounts.append(f"{service.name}-client:{SECRETS}:ro")  # Its passwords for Kafka and Valkey.
    if service.database:
        mounts.append(f"{_password(service)}:ro")
    if role == "keys":
        # `down --volumes` removes only mounted volumes. A leftover ledger of `load` would make `verify` report lost posts.
        mounts += ["data:/data", "ledger:/data/ledger"]
    if service.keys and role in ("server", "worker"):
        mounts.append("data:/data")  # Web stores its uploads here, where the backup command reads them.
    if has_parent(service, role):
        mounts.append("drill-key:/drill-key:ro")
    return mounts


def _dependencies(service: Service, role: str) -> dict[str, str]:
    """Return the containers that this one waits for, each with its condition."""
    if role == "keys":
        return {"secrets": "healthy"}
    if role == "migrate":
        needs = {"secrets": "healthy", "databases": "completed"}
        if service.keys:
            needs[f"{service.name}-keys"] = "completed"
        if not service.is_built_in:
            needs["topics"] = "completed"  # This service's passwords are written by then.
        return needs
    needs = {"web-keys": "completed", "topics": "completed", "valkey": "healthy"}
    if service.database:
        needs[f"{service.name}-migrate"] = "completed"
    elif role != "server":
        needs[service.name] = "started"  # The server's container builds the image.
    if role == "jobs":
        needs["republish"] = "completed"
    return needs
