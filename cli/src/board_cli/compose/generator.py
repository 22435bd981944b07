"""Generates the services' part of docker-compose.yml, between the markers BEGIN and END. The rest is written by hand.

The constants below are YAML templates, in which `_blocks` replaces upper-case placeholders such as HOLDERS, TOPICS and MOUNTS.
Anchors such as `*ours` and `*healthy` are defined in the hand-written part. `service.keys` is true for the one service, web, that
has the signing keys and serves the pages. A container's `kind` is its role in a service: keys, migrate, web, worker or jobs.
"""

from collections.abc import Iterable, Iterator

from board_cli import __version__
from board_cli.deployment.containers import BROKERS_DIRECTORY, MARK, PASSWORDS, SECRETS, database_env
from board_cli.deployment.layout import BROKERS
from board_cli.services import ROOT, TOPICS, Service

FILE = ROOT / "docker-compose.yml"
SCALE_FILE = ROOT / "docker-compose.scale.yml"
BEGIN = "  # Below: written by `./board compose` from the table [tool.board] of each service's pyproject.toml.\n"
END = "  # Above: written by `./board compose`.\n"

# `secrets` writes the certificates and passwords into a volume for each recipient (HOLDERS), and renews certificates daily.
# Brokers read their users only at startup, so they restart when `secrets` is replaced. `acls` sets the ACLs and adds partitions.
# The image of both containers runs as root.
SECURING = """
  secrets:
    <<: *ours
    build: { context: ., target: code }
    image: board/secrets
    entrypoint: [sh, -ec]
    command:
      - |
        rm -f /tmp/written
        python3 -m board_cli.compose.security start
        touch /tmp/written
        while sleep 86400; do python3 -m board_cli.compose.security renew || true; done
    init: true
    restart: unless-stopped
    environment:
      BOARD_SECURE: ${BOARD_SECURE:-}
      BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
    volumes: [private-keys:/keys/private, broker-1:/brokers/broker-1:ro, HOLDERS]
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -e, /tmp/written]

  acls:
    <<: *ours
    image: board/secrets
    entrypoint: [sh, -ec]
    command:
      - |
        [ ! -s $$BOARD_KAFKA_CONFIG ] || python3 -m board_cli.compose.security acls
        [ -z "$$BOARD_PARTITIONS$$BOARD_RECOVER_PARTITIONS" ] || python3 -m board_cli.compose.partitions
    environment:
      <<: *service-environment
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes: [admin-secrets:/secrets:ro]
    depends_on: { secrets: *healthy, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }
"""
# Creates the topics ($$ is Compose's escape for $). It retries, because three replicas need all brokers to have joined. Then it
# raises the feature levels, as `board_cli.startup.feature_levels` does. If the cluster lacks share groups (KIP-932), it also
# creates a topic for each service's periodic jobs (QUEUES); with share groups, the Celery workers create their own.
TOPICS_ONCE = """
  topics:
    <<: *ours
    build: { context: ., target: broker, tags: ["board/broker:VERSION"] }
    image: board/broker
    volumes: [admin-secrets:/secrets:ro]
    depends_on: { broker-1: *healthy, broker-2: *healthy, broker-3: *healthy, acls: *completed }
    entrypoint: [sh, -ec]
    command:
      - |
        tries=0
        cluster="--bootstrap-server broker-1:19092,broker-2:19092,broker-3:19092 --command-config /secrets/client.properties"
        topics() {
          tinykraft topics $$cluster "$$@"
        }
        attempt() {
          until "$$@"; do
            tries=$$((tries + 1))
            [ $$tries -lt 30 ]
            sleep 1
          done
        }
        create() {
          attempt topics --create --if-not-exists --replication-factor 3 "$$@"
        }
        keeps_events() {
          topics --describe --topic $$1 | grep --quiet retention.ms=-1 ||
            { echo "$$1 was there before and loses old events, but pages are made of all: set its retention.ms=-1"; false; }
        }
        for topic in TOPICS; do
          create --topic $$topic --partitions 3 --config retention.ms=-1
          attempt keeps_events $$topic
          for group in GROUPS; do
            create --topic $$topic.$$group.dlt --partitions 3 --config retention.ms=-1
          done
        done
        features() {
          tinykraft features $$cluster "$$@"
        }
        for wanted in transaction.version=2 group.version=1 share.version=1; do
          for try in 1 2 3 4 5; do
            features describe | grep --quiet "^Feature: $${wanted%=*} .* FinalizedVersionLevel: $${wanted#*=} " && break
            features upgrade --feature $$wanted && break
            sleep 1
          done
        done
        features describe | grep --quiet "^Feature: share.version .* FinalizedVersionLevel: [1-9]" || for topic in QUEUES; do
          create --topic $$topic --partitions 1 --config retention.ms=86400000
        done
"""
# Gives each service a database, a role that owns it and can open no other, and a random password in a volume that only that
# service mounts. It runs at every start, and gives that role the tables that the superuser made in earlier versions. It uses
# ALTER TABLE, which includes indexes and sequences, because REASSIGN OWNED does not work for the superuser.
DATABASES_ONCE = r"""
  databases:
    image: postgres:17
    logging: *logging
    environment: { PGHOST: /run/postgresql, PGUSER: board, PGDATABASE: postgres }
    volumes: [postgres-socket:/run/postgresql, MOUNTS]
    depends_on: { postgres: *healthy }
    entrypoint: [sh, -ec]
    command:
      - |
        umask 077
        for name in DATABASES; do
          file=DIRECTORY/$$name/pgpass
          [ -s $$file ] || echo "*:*:*:$$name:$$(od -An -N24 -tx1 -w24 /dev/urandom | tr -d ' ')" >$$file
          chown 1000 $$file
          psql --quiet --set ON_ERROR_STOP=1 --set name=$$name --set password="$$(cut -d: -f5 $$file)" <<'SQL'
            SELECT format('CREATE ROLE %I', :'name') WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'name') \gexec
            ALTER ROLE :"name" LOGIN PASSWORD :'password';
            SELECT format('CREATE DATABASE %I ENCODING UTF8 TEMPLATE template0', :'name')
              WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \gexec
            ALTER DATABASE :"name" OWNER TO :"name";
            \connect :name
            SELECT format('ALTER TABLE %I OWNER TO %I', tablename, :'name') FROM pg_tables
              WHERE schemaname = 'public' AND tableowner <> :'name' \gexec
        SQL
        done
        psql --quiet --set ON_ERROR_STOP=1 <<'SQL'
          SELECT format('REVOKE ALL ON DATABASE %I FROM PUBLIC', datname) FROM pg_database \gexec
          ALTER ROLE board PASSWORD NULL;
        SQL
"""
# The container for the commands of `./board`. Its profile keeps `up` from starting it. It has no `depends_on`, because with one,
# `run` would start a broker that was stopped on purpose, and replace containers when the shell lacks their original ports.
COMMANDS = """
  board:
    <<: *ours
    image: board/IMAGE
    profiles: [commands]
    entrypoint: [python3, -m, board_cli]
    command: [--help]
    init: true
    environment: &commands-environment
      <<: [*service-environment, *private-keys, *s3]
      MARK: "1"
      BOARD_COMMAND: docker compose run --rm board
    volumes: &commands-volumes
      [data:/data, ledger:/data/ledger, public-keys:/keys/public:ro, private-keys:/keys/private:ro,
       admin-secrets:/secrets:ro, drill-key:/drill-key, LOGS, broker-4:/brokers/broker-4, MOUNTS]
"""
# The container that runs the drills (failure experiments) which the pages start. Where drills are off, it only sleeps.
DRILLING = """
  drills:
    <<: *ours
    image: board/IMAGE
    entrypoint: [python3, -m, board_cli.supervisor.compose_control]
    command: []
    init: true
    restart: unless-stopped
    environment: *commands-environment
    volumes: *commands-volumes
    depends_on: { republish: *completed, broker-4: *started }
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -e, /dev/shm/ready]
"""
# Drills stop and observe this service. So its server and its worker run below a parent process, as the brokers do.
DRILLED_SERVICE = "popular"
# The container that periodically erases deleted data from all files. It counts as healthy once it has written its schedule.
PURGING = """
  purge:
    <<: *ours
    image: board/IMAGE
    entrypoint: [python3, -m, board_cli, purge]
    command: [--watch]
    init: true
    restart: unless-stopped
    environment:
      <<: *commands-environment
      BOARD_PURGE_SECONDS: ${BOARD_PURGE_SECONDS:-}
      BOARD_PURGE_LOCK_SECONDS: ${BOARD_PURGE_LOCK_SECONDS:-}
    volumes: *commands-volumes
    depends_on: { republish: *completed }
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -s, /data/purge/schedule.json]
"""
# `restore` writes the keys, and needs databases that nothing has migrated. At the next `up`, `republish` sends the restored data
# to Kafka. `up --wait` fails if a container exits that nothing depends on, so the periodic jobs depend on `republish`.
RESTORING = """
  restore:
    <<: *ours
    image: board/IMAGE
    profiles: [commands]
    entrypoint: [python3, -m, board_cli, restore]
    command: ["-"]
    init: true
    environment: *commands-environment
    volumes: [data:/data, public-keys:/keys/public, private-keys:/keys/private, MOUNTS]
    depends_on: { databases: *completed }

  republish:
    <<: *ours
    image: board/IMAGE
    entrypoint: [sh, -ec]
    command:
      - |
        [ -e /data/republish-pending ] || exit 0
        python3 -m board_cli republish
        rm -f /data/republish-pending
    init: true
    environment: *commands-environment
    volumes: [data:/data, public-keys:/keys/public:ro, private-keys:/keys/private:ro, admin-secrets:/secrets:ro, MOUNTS]
    depends_on: { STARTED }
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
        ports = f"${{{service.variable}_PORTS:-{first_port}-{first_port + 9}}}"
        text += f'  {service.name}:\n    ports: !override ["{_address(service)}:{ports}:8000"]\n'
    return text


def _address(service: Service) -> str:
    """Return the address at which a service is published. Only the pages may be opened to other machines."""
    return "${WEB_ADDRESS:-127.0.0.1}" if service.keys else "127.0.0.1"


def renewed(text: str, services: Iterable[Service]) -> str:
    """Return the file's text with its generated part replaced."""
    head, _, rest = text.partition(BEGIN)
    _, _, tail = rest.partition(END)
    assert tail, f"{FILE} has lost its marks: {BEGIN.strip()} … {END.strip()}"
    return head + BEGIN + "".join(_blocks(list(services))) + END + tail


def _blocks(services: list[Service]) -> Iterator[str]:
    """Yield the generated YAML in order: setup containers, services, command containers, and volumes."""
    secret_volumes = {f"{name}-secrets": name for name in ("authority", "brokers", "valkey", "admin")}  # volume: subdirectory
    secret_volumes |= {_secrets(service): f"services/{service.name}" for service in services}
    yield SECURING.replace(
        "HOLDERS", ", ".join(f"{volume}:{SECRETS}/{directory}" for volume, directory in secret_volumes.items())
    )
    groups = [service.group for service in services if service.group]
    topics = TOPICS_ONCE.replace("VERSION", __version__).replace("TOPICS", " ".join(TOPICS)).replace("GROUPS", " ".join(groups))
    yield topics.replace("QUEUES", " ".join(service.jobs_topic for service in services if service.jobs))
    owners = [service for service in services if service.database]
    databases = DATABASES_ONCE.replace("DATABASES", " ".join(owner.name for owner in owners)).replace("DIRECTORY", PASSWORDS)
    yield databases.replace("MOUNTS", ", ".join(_password(owner) for owner in owners))
    key_containers = [f"{service.name}-keys" for service in services if service.keys]
    for service in services:
        yield from _service(service, key_containers)
    dependencies = ", ".join(f"{service.name}{kind}: *started" for service in services for kind in ("", "-worker"))
    log_mounts = ", ".join(f"broker-{node}:{BROKERS_DIRECTORY}/broker-{node}:ro" for node in range(1, BROKERS + 1))
    commands = (COMMANDS + RESTORING + PURGING + DRILLING).replace("IMAGE", services[0].name).replace("MARK", MARK)
    commands = commands.replace("STARTED", dependencies).replace("LOGS", log_mounts)
    yield commands.replace("MOUNTS", ", ".join(f"{_password(owner)}:ro" for owner in owners))
    yield "\nvolumes:\n" + "".join(f"  {owner.name}-password:\n" for owner in owners)
    yield "".join(f"  {volume}:\n" for volume in secret_volumes)


def _secrets(service: Service) -> str:
    """Return the name of the volume with a service's passwords for Kafka and Valkey."""
    return f"{service.name}-client"


def _password(service: Service) -> str:
    """Return the mount of the volume with the password of a service's database role."""
    return f"{service.name}-password:{PASSWORDS}/{service.name}"


def _service(service: Service, keys: list[str]) -> Iterator[str]:
    """Yield the containers of a service: one-time commands, web process, worker, and periodic jobs."""
    name = service.name
    common_needs = dict.fromkeys(keys, "completed") | {"topics": "completed", "valkey": "healthy"}
    own_needs: dict[str, str] = {}  # Dependencies on this service's own setup containers.
    if service.keys:
        yield _container(service, "keys", {"secrets": "healthy"}, first=True)
        own_needs[f"{name}-keys"] = "completed"
    if service.database:
        yield _container(service, "migrate", own_needs | {"secrets": "healthy", "databases": "completed"}, first=not own_needs)
        own_needs[f"{name}-migrate"] = "completed"
    yield _container(service, "web", common_needs | own_needs, first=not own_needs)
    # The worker must depend on the container that builds the image. Without a setup container, that is the web container.
    own_needs = own_needs or {name: "started"}
    yield _container(service, "worker", common_needs | own_needs)
    if service.jobs:
        yield _container(service, "jobs", common_needs | own_needs | {"republish": "completed"})


def _container(service: Service, kind: str, needs: dict[str, str], *, first: bool = False) -> str:
    """Return the YAML of one container. The `first` of a service defines the image's build and the shared environment."""
    name = service.name
    lines = [f"  {name}:" if kind == "web" else f"  {name}-{kind}:", f"    <<: *{kind}"]
    if first:
        # Compose runs the image by its plain name, and the Helm chart by this further tag.
        tags = f'tags: ["board/{name}:{__version__}"]'
        lines += [f"    build: {{ context: ., target: service, args: {{ MEMBER: {name} }}, {tags} }}"]
    lines += [f"    image: board/{name}"]
    if first:
        shared = "[*service-environment, *private-keys, *s3]" if service.keys else "*service-environment"
        lines += [f"    environment: &{name}-environment", f"      <<: {shared}"]
        lines += [f"      {variable}: {value}" for variable, value in database_env(service).items()]
    elif service.keys and kind in ("web", "worker"):
        lines += ["    environment:", f"      <<: [*{name}-environment, *mail{', *control' * (kind == 'web')}]"]
    else:
        lines += [f"    environment: *{name}-environment"]
    volumes = ["public-keys:/keys/public", "private-keys:/keys/private"] if service.keys else ["public-keys:/keys/public:ro"]
    volumes += [f"{_secrets(service)}:{SECRETS}:ro"]
    volumes += [f"{_password(service)}:ro"] * service.database  # Multiplying by a bool adds the list only if it is true.
    # `down --volumes` removes only mounted volumes. A leftover ledger of `load`'s writes would make `verify` report lost posts.
    volumes += ["data:/data", "ledger:/data/ledger"] * (kind == "keys")
    # Web stores its uploads in the volume `data`, where the backup command reads them.
    volumes += ["data:/data"] * (service.keys and kind in ("web", "worker"))
    if name == DRILLED_SERVICE and kind in ("web", "worker"):
        lines += ["    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]"]
        volumes += ["drill-key:/drill-key:ro"]
    lines += [f"    volumes: [{', '.join(volumes)}]"]
    if needs:
        lines += ["    depends_on: { " + ", ".join(f"{other}: *{state}" for other, state in needs.items()) + " }"]
    if kind == "web":
        lines += [f'    ports: ["{_address(service)}:${{{service.variable}_PORT:-{8000 + service.port}}}:8000"]']
    return "\n" + "\n".join(lines) + "\n"
