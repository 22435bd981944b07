"""Writes the certificates, passwords and ACLs of a board under Docker Compose, in its containers `secrets` and `acls`.

Usage: `python -m board_cli.compose.security start|renew|acls`. The other containers always read the same files, which are empty
on an unsecured ("plain") board. So one docker-compose.yml serves both kinds, and the choice between them is stored in a volume.
`start` and `renew` run with only the broker's dependencies installed.
"""

import os
import shlex
import sys
from pathlib import Path

from board_cli.deployment import kafka_clients
from board_cli.deployment.board_config import KAFKA_CONFIG
from board_cli.deployment.containers import SECRETS, SPARE_BROKER
from board_cli.deployment.ports import HOST
from board_cli.deployment.secret_paths import ADMIN, CLIENT_FILE, VALKEY_PASSWORD_FILE, Secrets
from board_cli.errors import CliError
from board_cli.securing import secure_setting
from board_cli.services import SERVICES

KEYS = Path("/keys/private")  # The volume of the token keys, which also stores whether the board is secured.
USER_ID = 1000  # The user id in the images of the services and the brokers.
# The listener names of docker-compose.yml. The first keeps its name on a secured board, because the image apache/kafka expects
# other files for a listener whose name ends in SSL.
LISTENERS = ("PLAINTEXT", "EXTERNAL", "CONTROLLER")
HOSTS = (*(f"broker-{node}" for node in range(1, SPARE_BROKER + 1)), HOST, "localhost")


def start(places: Secrets, keys: Path) -> None:
    """Decide whether the board is secured, and write its secrets, or empty files if it is not.

    `places` has the secrets' paths. Raises CliError for a bad BOARD_SECURE, OSError on a write.
    """
    is_public = bool(os.environ.get("BOARD_PUBLIC_URL", "").strip())
    is_secure = secure_setting.decide(keys, secure_setting.wished(), is_public=is_public)
    secure_setting.store(keys, is_secure)
    if is_secure:
        _secure(places)
    else:
        clients_files = [places.of(user) / name for user in _clients(places) for name in (CLIENT_FILE, VALKEY_PASSWORD_FILE)]
        for path in (_environment_file(places), places.valkey_file, *clients_files):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"")
    _make_readable(places, keys)
    remedy = f"; {secure_setting.VARIABLE}=on secures them" if is_public else ""
    sys.stdout.write("Kafka and Valkey are secured\n" if is_secure else f"Kafka and Valkey need no password{remedy}\n")


def renew(places: Secrets, keys: Path) -> None:
    """Issue new certificates if the board is secured. Raises OSError if a file cannot be written."""
    if _environment_file(places).stat().st_size:  # The file is empty on a plain board.
        _secure(places)
        _make_readable(places, keys)


def _clients(places: Secrets) -> list[str]:
    """Return the users to write files for. The image of `secrets` has no service installed, so the mounted volumes name them."""
    mounted = [directory.name for directory in places.root.glob("services/*")]
    return [ADMIN, *sorted({*SERVICES, *mounted})]


def _secure(places: Secrets) -> None:
    from board_cli.securing import files  # noqa: PLC0415 - a plain board makes no certificates

    files.write(places, HOSTS, tuning={}, clients=_clients(places))
    variables = {f"KAFKA_{name.upper().replace('.', '_')}": value for name, value in places.broker_settings(LISTENERS).items()}
    lines = [f"export {name}={shlex.quote(value)}\n" for name, value in variables.items()]
    files.put(_environment_file(places), "".join(lines) + f'export KAFKA_OPTS="${{KAFKA_OPTS:-}} {places.jaas_option}"\n')


def _environment_file(places: Secrets) -> Path:
    """Return the path of the shell script that a broker's container sources."""
    return places.brokers / "environment"


def _make_readable(places: Secrets, keys: Path) -> None:
    """Let the containers' users read their files. Valkey runs as another user, and its file has only a password digest."""
    places.valkey_file.parent.chmod(0o755)
    places.valkey_file.chmod(0o644)
    if os.geteuid() == 0:
        for path in (*places.root.rglob("*"), *keys.glob(secure_setting.FILE)):
            os.chown(path, USER_ID, USER_ID)


def grant(bootstrap_servers: str, client_file: str) -> None:
    """Give each service its ACLs on the brokers. Raises CliError if they cannot be set."""
    from board_cli.securing import acls  # noqa: PLC0415 - it imports Kafka's protocol

    kafka_clients.use_file(bootstrap_servers, client_file)
    acls.grant(bootstrap_servers, check=lambda: None)  # `check` could cancel the wait by raising; this one does not.


def main(step: str) -> None:
    places = Secrets(Path(SECRETS))
    try:
        if step == "start":
            start(places, KEYS)
        elif step == "renew":
            renew(places, KEYS)
        else:
            grant(os.environ["KAFKA_BOOTSTRAP_SERVERS"], os.environ[KAFKA_CONFIG])
    except (CliError, OSError) as error:
        sys.exit(f"board: {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
