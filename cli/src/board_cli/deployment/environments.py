"""Builds the environment variables of the services' processes.

`service.keys` is true for the one service, web, that has the signing keys and serves the pages, among them the Kafka admin pages
("the console"). tinykraft is this project's broker. `inherited()` is the allowed part of the shell's environment.
"""

import os
from urllib.parse import quote

from board_cli.deployment import apache_kafka, first_location, uploads_record
from board_cli.deployment.board_config import KAFKA_CONFIG, BoardConfig
from board_cli.deployment.inherited import for_login, inherited
from board_cli.deployment.ports import HOST
from board_cli.deployment.secret_paths import VALKEY_PASSWORD_FILE
from board_cli.hints import data_option
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES, Service

# The consumers' fetch wait. They need twice this time plus five seconds to notice that a broker hangs (ADR 0118).
CONSUMER_FETCH_WAIT_MS = 4000


def defaults(config: BoardConfig) -> dict[str, str]:
    """Return the variables that the shell's environment may override."""
    # A board behind a proxy is public, so its console is for staff unless BOARD_CONSOLE opens it.
    return {} if config.public_url or "BOARD_PROXY" in os.environ else {"BOARD_CONSOLE": "everybody"}


def python_variables() -> dict[str, str]:
    """Return the shell's variables, with the settings of Python and of the C library."""
    return inherited() | {
        "PYTHONUNBUFFERED": "1",
        "PYTHONBREAKPOINT": "0",  # Without a terminal, `breakpoint()` raises, which would turn events into dead letters.
        # Otherwise glibc keeps a heap per thread and never frees the memory of password hashing, which doubles memory use.
        "MALLOC_ARENA_MAX": "2",
        "MALLOC_MMAP_THRESHOLD_": str(1 << 20),
        # With a fixed mmap threshold, glibc returns free memory above 128 kB at once, and each long page faults it in again.
        "MALLOC_TRIM_THRESHOLD_": str(2 << 20),
    }


def service_variables(config: BoardConfig, service: Service) -> dict[str, str]:
    """Return the variables that connect a service to its stores and to the other services."""
    settings = {
        "KAFKA_BOOTSTRAP_SERVERS": config.bootstrap_servers,
        "VALKEY_URL": f"redis://{HOST}:{config.port_numbers.valkey_port}/0",
        "TOKEN_PUBLIC_KEY_FILE": str(config.paths.public_key_file),
        "READING_CHECKS": "on",  # A value `off` that is left in the shell would publish private posts.
        # Later commands must use the running board's URL, whatever their own environment has.
        "BOARD_PUBLIC_URL": config.public_url,
        KAFKA_CONFIG: config.client_file(service.name),
    }
    if config.secure:
        settings["VALKEY_PASSWORD_FILE"] = str(config.secrets.of(service.name) / VALKEY_PASSWORD_FILE)
    settings |= {f"{other.variable}_URL": config.url(other) for other in SERVICES.values()}
    if not config.external_broker and not (config.data / apache_kafka.FILE).exists():  # Only tinykraft can shorten long waits.
        settings["KAFKA_FETCH_WAIT_MS"] = str(CONSUMER_FETCH_WAIT_MS)
    if service.database:
        settings["DATABASE_URL"] = f"sqlite:///{quote(str(config.paths.database_file(service)))}"
    if service.keys:
        settings |= _web_variables(config)
    of_login = for_login(config.kafka_config) if config.kafka_config else {}
    return of_login | settings


def _web_variables(config: BoardConfig) -> dict[str, str]:
    settings = {name: str(path) for name, path in config.paths.private_key_files.items()}
    settings["BOARD_COMMAND"] = PROGRAM
    settings["BOARD_DATA_OPTION"] = data_option(config.data)  # For the commands that pages suggest.
    settings["BOARD_DATA"] = str(config.data)
    if replaying := [f"{other.group}={config.url(other)}" for other in SERVICES.values() if other.replays]:
        settings["BOARD_REPLAYING"] = ",".join(replaying)
    settings |= uploads_record.variables(config.data)
    settings["BOARD_CONTROL_URL"] = f"http://{HOST}:{config.port_numbers.control_port}"
    settings["BOARD_CONTROL_TOKEN_FILE"] = str(config.paths.control_token_file)
    if first_location.copied_from(config.data, config.port_base) is not None:
        settings["BOARD_COOKIE_SUFFIX"] = str(config.port_base)  # Keeps a copy's cookies apart from its original's.
    return settings
