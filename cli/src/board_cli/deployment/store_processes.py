"""Builds the commands of the stores that the services depend on: the brokers and Valkey.

tinykraft is this project's broker. `inherited()` is the allowed part of the shell's environment.
"""

from pathlib import Path

from board_cli.deployment import apache_kafka
from board_cli.deployment.board_config import BoardConfig
from board_cli.deployment.broker_settings import broker_settings
from board_cli.deployment.inherited import inherited
from board_cli.deployment.ports import HOST
from board_cli.deployment.preloaded import BROKER_MODULES
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.deployment.secret_paths import DIRECTORY, Secrets
from board_cli.installation import tinykraft, valkey_server

FETCH_WAIT_MS = 8000  # The followers' fetch wait. With `--short-waits`, brokers shorten it after a leader change (ADR 0127).
# The interval between the no-op records of an idle controller, each of which costs every broker an fsync.
NO_OP_INTERVAL_MS = 10_000
# The path is relative to the data directory, in which brokers run, because KAFKA_OPTS cannot hold paths with spaces.
JAAS_OPTION = Secrets(Path(DIRECTORY)).jaas_option


def broker_process(config: BoardConfig, broker_id: int) -> ProcessSpec:
    name, port = config.broker_name(broker_id), config.port_numbers.broker_port(broker_id)
    overrides = broker_settings(config, broker_id)
    kafka = apache_kafka.chosen(config.data)  # The Apache Kafka installation to which brokers were migrated, if any.
    if kafka is not None and broker_id in kafka.brokers:
        command = kafka.command(overrides, config.paths.log_directory, [JAAS_OPTION] if config.secure else [])
        return ProcessSpec(name, command, config.data, inherited(), stage=0, port=port, kind="Apache Kafka")
    arguments = [argument for key, value in overrides.items() for argument in ("--override", f"{key}={value}")]
    env = inherited() | ({"KAFKA_OPTS": JAAS_OPTION} if config.secure else {})
    # Only tinykraft gets these long waits, because Apache Kafka cannot shorten them when there is activity.
    env |= {
        "KAFKA_METADATA_MAX_IDLE_INTERVAL_MS": str(NO_OP_INTERVAL_MS),
        "KAFKA_REPLICA_FETCH_WAIT_MAX_MS": str(FETCH_WAIT_MS),
    }
    if config.paths.cluster_id_file.exists():
        env["CLUSTER_ID"] = config.paths.cluster_id_file.read_text().strip()
    metrics = f"{HOST}:{config.port_numbers.metrics_port(broker_id)}"
    command = (tinykraft(), "start", "--metrics", metrics, "--short-waits", *arguments)
    url = f"http://{metrics}/metrics"
    return ProcessSpec(name, command, config.data, env, stage=0, port=port, metrics_url=url, shares=BROKER_MODULES)


def valkey_process(config: BoardConfig) -> ProcessSpec:
    directory = config.data / "valkey"
    options = {
        "bind": HOST,
        "port": str(config.port_numbers.valkey_port),
        "dir": str(directory),
        "appendonly": "yes",
        "appendfsync": "everysec",
        "maxmemory": config.valkey_maxmemory,
        "maxmemory-policy": "noeviction",
        "save": "",
        "hz": "2",  # Housekeeping, such as removing expired keys, runs twice a second instead of ten times.
    }
    # This program is the fallback. The supervisor replaces it with the choice of `board_cli.running.startup.valkey_choice`.
    command = [valkey_server(), *([str(config.secrets.valkey_file)] if config.secure else [])]
    for name, value in options.items():
        command += [f"--{name}", value]
    return ProcessSpec("valkey", tuple(command), directory, inherited(), stage=0, port=config.port_numbers.valkey_port)
