"""Writes the client files of the services that a user has added, in Docker Compose's container `acls`.

The built-in services log in with SASL/PLAIN, whose users a broker reads only at startup. An added service gets a SCRAM user,
which running brokers accept at once.
"""

import hmac
import os
import sys
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion
from tinykraft_wire.client.process_exit import guard_against_crash_at_exit
from tinykraft_wire.client.properties import parse_properties, render_properties

from board_cli.compose.security import USER_ID
from board_cli.deployment import kafka_clients
from board_cli.deployment.containers import SECRETS
from board_cli.deployment.secret_paths import CLIENT_FILE, VALKEY_PASSWORD_FILE
from board_cli.errors import CliError
from board_cli.securing import acls, files
from board_cli.waiting import attempts

CLIENTS = Path("/clients")  # Each added service's volume is mounted here, under the service's name.
SCRAM_ITERATIONS = 4096  # Kafka's minimum, which is enough for a password that cannot be guessed.


def write(servers: str, admin_directory: Path, directory: Path) -> None:
    """Give a service the administrator's client settings with a login of its own. Raises CliError or OSError."""
    admin_file = admin_directory / CLIENT_FILE
    properties = parse_properties(admin_file.read_text())  # There are none unless the board is secured.
    if properties:
        user = directory.name
        # Derived from the administrator's password, it stays the same at every start, and is replaced along with that one.
        password = hmac.new(properties["sasl.jaas.config"].encode(), user.encode(), "sha256").hexdigest()
        kafka_clients.use_file(servers, str(admin_file))
        _create_user(servers, user, password)
        properties["sasl.mechanism"] = "SCRAM-SHA-512"
        properties["sasl.jaas.config"] = f'{files.SCRAM_MODULE} required username="{user}" password="{password}";'
    files.put(directory / CLIENT_FILE, render_properties(properties))
    files.put(directory / VALKEY_PASSWORD_FILE, (admin_directory / VALKEY_PASSWORD_FILE).read_text())
    if os.geteuid() == 0:
        for path in (directory, *directory.iterdir()):
            os.chown(path, USER_ID, USER_ID)


def _create_user(servers: str, user: str, password: str) -> None:
    admin = AdminClient(kafka_clients.for_producer(servers))
    credential = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, SCRAM_ITERATIONS)
    change = UserScramCredentialUpsertion(user, credential, password.encode())
    for _ in attempts(acls.GRANT_SECONDS, acls.PAUSE_SECONDS):  # The brokers may still be electing their controller.
        try:
            admin.alter_user_scram_credentials([change], request_timeout=acls.REQUEST_SECONDS)[user].result()
        except KafkaException as error:
            problem = error.args[0].str()
        else:
            return
    raise CliError(f"the Kafka user {user} could not be created: {problem}; see docker compose logs broker-1")


def main() -> None:
    guard_against_crash_at_exit()
    try:
        for directory in sorted(CLIENTS.glob("*")):
            write(os.environ["KAFKA_BOOTSTRAP_SERVERS"], Path(SECRETS), directory)
    except (CliError, OSError) as error:
        sys.exit(f"board: {error}")


if __name__ == "__main__":
    main()
