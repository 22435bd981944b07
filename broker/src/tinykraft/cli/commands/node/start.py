"""`tinykraft start [server.properties] [--override key=value]…`: run a broker in the foreground.

Settings come from the file, then KAFKA_* variables, then KAFKA_CFG_*, then --override; without a file the values of Kafka's
shipped server.properties hold. By default, only this machine can connect, and the data is in a private directory of the user, on
Linux ~/.local/share/tinykraft. CLUSTER_ID, or else KAFKA_KRAFT_CLUSTER_ID or KAFKA_CLUSTER_ID, names the cluster of a
directory that is formatted now. KAFKA_OPTS=-Djava.security.auth.login.config=FILE names a JAAS file.
--metrics HOST:PORT, or TINYKRAFT_METRICS, serves the broker's metrics to Prometheus at http://HOST:PORT/metrics.
TINYKRAFT_METRICS_HOSTS=NAME,NAME refuses requests for them under any other domain name.
"""

import argparse
import errno
import logging
import os
import re
import socket
import sys
from collections.abc import Callable
from pathlib import Path

from tinykraft_wire.client.properties import QUOTES

from tinykraft.cli.commands.node import data_directory, loopback
from tinykraft.cli.failures import UsageError
from tinykraft.cli.files import read_text
from tinykraft.config import BrokerConfig, ConfigError, sources
from tinykraft.config.broker import PATHS
from tinykraft.config.listeners import is_loopback
from tinykraft.config.quotes import check_quotes
from tinykraft.log.properties import MetaProperties
from tinykraft.node.broker import Broker
from tinykraft.node.runtime import Address, MakeWorld, StartError, real_world, run

LOG_LEVEL = "TINYKRAFT_LOG_LEVEL"
LOG_LEVEL_ALIAS = "BROKER_LOG_LEVEL"
METRICS = "TINYKRAFT_METRICS"
METRICS_HOSTS = "TINYKRAFT_METRICS_HOSTS"
LOG_LEVELS = ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL")
PORT_MAX = 65535
OTHER_PORTS = "--override listeners=PLAINTEXT://127.0.0.1:18700,CONTROLLER://127.0.0.1:18701"
log = logging.getLogger("tinykraft.config")


def load_config(file: str | None, overrides: list[str]) -> BrokerConfig:
    """Combine the file, the environment and the overrides. Raises ConfigError for an invalid setting or an unreadable file."""
    try:
        text = None if file is None else read_text(file)
    except UsageError as error:
        raise ConfigError(str(error)) from error
    settings = sources.combine(text, sources.with_secrets(os.environ, _read_secret), overrides, _resolve)
    has_default_directory = not data_directory.names_a_directory(settings)
    if has_default_directory:
        settings["log.dir"] = data_directory.default_directory().as_posix()
    config = BrokerConfig(settings)
    is_secured = config.sasl_listener_names or config.tls_listener_names
    if is_secured and sources.is_for_bitnami(os.environ):
        config = _as_bitnami(config, settings)
    config.unknown_variables = sources.unknown_variables(os.environ)
    config.overridden_names = {name for name, _ in map(sources.parse_override, overrides)}
    config.has_default_directory = has_default_directory
    return config


def prepare_directory(config: BrokerConfig, warn: Callable[[str], None]) -> None:
    """Get the log directory ready, if it is the default one. Raises ConfigError if it cannot be used."""
    if config.has_default_directory:
        data_directory.prepare(Path(config.log_directory), warn)


def _resolve(settings: dict[str, str]) -> dict[str, str]:
    """Fill in the values of config providers. Quotes are looked for in the providers' own settings, and then in those values."""
    _check_quotes(settings)
    resolved = _resolve_config_providers(settings)
    _check_quotes(resolved)
    return resolved


def _check_quotes(settings: dict[str, str]) -> None:
    try:
        check_quotes(settings)
    except ConfigError as error:
        # Earlier releases took a quoted path literally, and their data must not seem lost once the quotes are gone.
        for path in (settings.get(name, "") for name in PATHS):
            if path.startswith(tuple(QUOTES)) and os.path.exists(os.path.join(path, MetaProperties.FILE)):
                raise ConfigError(f"{error}, and move the data there from {os.path.abspath(path)}") from None
        raise


def _resolve_config_providers(settings: dict[str, str]) -> dict[str, str]:
    if not any(name.startswith(sources.PROVIDERS) for name in settings):
        return settings
    from tinykraft.config.providers import Providers  # noqa: PLC0415 - few brokers need it

    try:
        return Providers(settings, os.environ, read_text).resolved()
    except UsageError as error:
        raise ConfigError(f"a config provider has no value: {error}") from error


def _as_bitnami(config: BrokerConfig, settings: dict[str, str]) -> BrokerConfig:
    """Add the SASL and TLS settings, and the initial users, that the variables of Bitnami's Kafka image imply."""
    from tinykraft.cli.commands.node import bitnami  # noqa: PLC0415 - it imports SASL

    try:
        config = BrokerConfig(bitnami.derived_settings(config, os.environ) | settings)
    except UsageError as error:
        raise ConfigError(str(error)) from error
    config.first_users = bitnami.first_users(config, os.environ)
    return config


def _read_secret(path: str) -> str | None:
    try:
        return read_text(path) if os.path.exists(path) else None
    except UsageError as error:
        raise ConfigError(str(error)) from error


def main(argv: list[str], world: MakeWorld = real_world) -> int:
    """Run a broker until it is stopped. `world` creates its clock, storage and network, which tests replace."""
    parser = argparse.ArgumentParser(prog="tinykraft start", description=__doc__)
    parser.add_argument("file", nargs="?", help="server.properties")
    parser.add_argument(
        "--override", action="append", default=[], metavar="KEY=VALUE", help="a setting that overrides all other sources"
    )
    parser.add_argument(
        "--metrics", metavar="HOST:PORT", help=f"where Prometheus finds the metrics (or {METRICS}; default: nowhere)"
    )
    parser.add_argument(
        "--short-waits",
        action="store_true",
        help="while groups or metadata change, answer an empty Fetch within 500 ms: clients can then afford long waits",
    )
    parser.add_argument(
        "--kafka-ready-lines", action="store_true", help="when ready, also print Kafka's log lines that Testcontainers waits for"
    )
    options = parser.parse_args(argv)
    on_ready = _print_ready_as_kafka if options.kafka_ready_lines else _print_ready
    try:
        logging.basicConfig(level=_log_level(), stream=sys.stderr, format="[%(asctime)s] %(levelname)s %(message)s (%(name)s)")
        config = load_config(options.file, options.override)
        _check_bootstrap_server(config)
        find_host_name(config)
        # A file's own listeners mean what they mean to Apache Kafka, so that both can run with that file.
        if options.file is None or "listeners" not in config.given:
            config.loopback_hosts = loopback.loopback_hosts(config)
        _read_jaas_file(config)
        for line in [*sources.foreign(os.environ), *config.without_effect(), *config.doubtful_paths(windows=os.name == "nt")]:
            log.warning(line)
        metrics = _metrics_address(options.metrics, config)
        if metrics is not None and metrics[1] and metrics[1] in [endpoint.port for endpoint in config.listeners]:  # [1]: port
            raise ConfigError(
                f"the port {metrics[1]} is that of a listener; metrics need one of their own (--metrics, {METRICS})"
            )
        prepare_directory(config, log.warning)
        log.info("the data is in %s", config.log_directory)
        hosts = os.environ.get(METRICS_HOSTS, "").lower().replace(",", " ").split()
        run(config, _cluster_id(config), on_ready, world, metrics=metrics, metrics_hosts=hosts, short_waits=options.short_waits)
    except (ConfigError, StartError) as error:
        print(f"tinykraft start: {_explain(error)}", file=sys.stderr)
        return 1
    return 0


def find_host_name(config: BrokerConfig) -> None:
    """Set `config.host_name`, under which a listener on all interfaces is advertised as in Kafka, unless the quorum is local."""
    if config.is_alone or any(voter.node_id == config.node_id for voter in config.voters):
        return  # The node is on its own, or controller.quorum.voters already gives its host.
    quorum = [voter.host for voter in config.voters] or [host for host, _ in config.quorum_bootstrap_servers]
    if not all(map(is_loopback, quorum)) and any(endpoint.host in sources.ANY_HOST for endpoint in config.advertised.values()):
        config.host_name = socket.getfqdn()


def _check_bootstrap_server(config: BrokerConfig) -> None:
    """Find out whether the node really joins a quorum, or only names itself."""
    if config.joins_quorum:
        from tinykraft.cli.commands.node.bootstrap_server import check_bootstrap_server  # noqa: PLC0415 - few nodes need it

        check_bootstrap_server(config)


def _read_jaas_file(config: BrokerConfig) -> None:
    if config.sasl_listener_names:
        from tinykraft_wire.client.security import SecurityError, jaas_file_sections  # noqa: PLC0415 - only SASL needs it

        try:
            config.jaas_sections = jaas_file_sections()
        except SecurityError as error:
            raise ConfigError(str(error)) from None


def _explain(error: Exception) -> str:
    """Return the message for a failed start. If a port is in use, it also says how to choose other ports."""
    cause = error.__cause__
    if isinstance(cause, OSError) and cause.errno == errno.EADDRINUSE:
        return f"{cause.strerror}; stop the process that uses it, or choose other ports: {OTHER_PORTS}"
    return str(error)


def _log_level() -> str:
    name = LOG_LEVEL if os.environ.get(LOG_LEVEL) else LOG_LEVEL_ALIAS
    text = os.environ.get(name) or "INFO"
    level = {"WARN": "WARNING", "FATAL": "CRITICAL", "NOTSET": "DEBUG"}.get(text.upper(), text.upper())
    if level not in LOG_LEVELS:
        if name == LOG_LEVEL_ALIAS:  # a name so general may be meant for another program
            return "INFO"
        raise ConfigError(f"{name}={text} is not allowed: it must be one of {', '.join(LOG_LEVELS)}")
    return level


def _metrics_address(option: str | None, config: BrokerConfig) -> Address | None:
    """Return the address from --metrics or the environment, or None if metrics are not served."""
    name, text = ("--metrics", option) if option is not None else (METRICS, os.environ.get(METRICS, ""))
    if not text and option is None:
        return None
    found = re.fullmatch(r"(\[[^]]+\]|[^:]*):(\d{1,5})", text)  # HOST:PORT or [IPv6]:PORT
    if found is None or int(found[2]) > PORT_MAX:
        raise ConfigError(f"{name}={text} is not allowed: it takes HOST:PORT, such as 127.0.0.1:9404")
    return found[1].strip("[]") or loopback.metrics_host(config), int(found[2])


def _cluster_id(config: BrokerConfig) -> str | None:
    """Return the cluster id from the environment. As in Bitnami's image, its variables apply only to an unformatted directory."""
    if os.path.exists(os.path.join(config.log_directory, MetaProperties.FILE)):
        return os.environ.get("CLUSTER_ID", "").strip() or None
    return sources.cluster_id(os.environ)


def _print_ready(broker: Broker) -> None:
    print(f"ready {broker.bootstrap_servers} node {broker.config.node_id} cluster {broker.cluster_id}", flush=True)


def _print_ready_as_kafka(broker: Broker) -> None:
    """Also print Kafka's startup lines, the last as in ZooKeeper mode. They are not logged, so no log level hides them."""
    _print_ready(broker)
    node_id = broker.config.node_id
    print(f"[BrokerLifecycleManager id={node_id}] Transitioning from RECOVERY to RUNNING.")
    print(f"[KafkaRaftServer nodeId={node_id}] Kafka Server started (kafka.server.KafkaRaftServer)")
    print(f"[KafkaServer id={node_id}] started (kafka.server.KafkaServer)", flush=True)
