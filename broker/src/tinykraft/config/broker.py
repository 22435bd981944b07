"""Parses and validates Kafka's settings: `BrokerConfig` for a node, `TopicConfig` for a topic, with the node's as defaults."""

import copy
import logging
import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache, partial
from typing import TYPE_CHECKING, Any

from tinykraft_wire.client.properties import QUOTES

from tinykraft.config.definitions import (
    BROKER_SETTINGS,
    BY_NAME,
    CORDONED_LOG_DIRS,
    RACK_AWARE_SELECTOR,
    TEST_SETTINGS,
    TOPIC_ONLY,
    TOPIC_SETTINGS,
    find,
    parse_topic,
)
from tinykraft.config.group_definitions import ASSIGNORS, check_sessions, known_assignors
from tinykraft.config.later import base_name, can_do_without, later_setting
from tinykraft.config.listeners import (
    LISTENER_PREFIX,
    PROTOCOL_MAP,
    find_override,
    is_override_of,
    override_name,
    security_protocols,
)
from tinykraft.config.security import STANDARD_AUTHORIZER, SecurityProtocol
from tinykraft.config.setting import HIDDEN, ConfigError, Setting
from tinykraft.config.sources import BOOTSTRAP_SERVERS, SHIPPED, VOTERS
from tinykraft.config.unknown import JWKS_URL, ignored_lines, is_protective, is_unknown, misspelt_protection, suggestion
from tinykraft.config.without_effect import accepted_at_the_start, warning

if TYPE_CHECKING:
    from tinykraft_wire.client.jaas import LoginModule
    from tinykraft_wire.protocol.message import Record

log = logging.getLogger("tinykraft.config")
WARNINGS_MAX = 1000
# Finding a "did you mean" takes about 15 ms on the event loop, so it is skipped if there are more unknown names than this.
SUGGESTIONS_MAX = 2
PLAINTEXT = SecurityProtocol.PLAINTEXT
INTER_BROKER_PROTOCOL = "security.inter.broker.protocol"
CLIENT_AUTH = "ssl.client.auth"
PATHS = ("log.dirs", "log.dir", "metadata.log.dir")
# Shell syntax that is not expanded in a path, each with advice for the user.
NOT_EXPANDED = (
    (re.compile(f"/[{QUOTES}]|[{QUOTES}](/|$)"), "quotes are part of the name; leave them out"),
    (re.compile(r"^~"), "~ is a directory of that name, not the home directory; write the full path"),
    (re.compile(r"\$[{\w]|%\w+%"), "variables are not expanded; write the full path"),
)
# Only a file of properties or of variables can have a comment after a path.
TRAILING_COMMENT = (re.compile(r"\s#"), "the comment is part of the name; give it a line of its own")
# A properties file turns backslashes into escapes, so `\tmp` begins with a tab, and `C:\kafka` becomes `C:kafka`.
WINDOWS_PATH = (re.compile(r"^[A-Za-z]:|[\\\t\n\r\f]"), "this is a path of Windows; write one of this system, with /")
LOST_BACKSLASH = (re.compile(r"^[A-Za-z]:(?![\\/])|[\t\n\r\f]"), "in a properties file, \\ begins an escape; write / instead")


@dataclass(frozen=True)
class Endpoint:
    """One listener: its name, and its bound or advertised address. An empty host means every address."""

    name: str
    host: str
    port: int


@dataclass(frozen=True)
class Voter:
    node_id: int
    host: str
    port: int


def attribute(name: str) -> str:
    return name.replace(".", "_")


class BrokerConfig:
    """All settings of a node, checked together; some are attributes, and `value` returns any of them."""

    node_id: int
    process_roles: tuple[str, ...]
    auto_create_topics_enable: bool
    num_partitions: int
    default_replication_factor: int
    socket_request_max_bytes: int
    queued_max_requests: int
    queued_max_request_bytes: int
    connections_max_idle_ms: int
    max_connections: int
    fetch_max_bytes: int
    max_incremental_fetch_session_cache_slots: int
    max_request_partition_size_limit: int
    log_retention_check_interval_ms: int
    log_cleaner_backoff_ms: int
    log_flush_offset_checkpoint_interval_ms: int
    replica_high_watermark_checkpoint_interval_ms: int
    producer_id_expiration_ms: int
    offsets_topic_num_partitions: int
    offsets_topic_replication_factor: int
    offsets_topic_segment_bytes: int
    transaction_state_log_num_partitions: int
    transaction_state_log_replication_factor: int
    transaction_state_log_min_isr: int
    transaction_state_log_segment_bytes: int
    transaction_max_timeout_ms: int
    transactional_id_expiration_ms: int
    transaction_abort_timed_out_transaction_cleanup_interval_ms: int
    transaction_remove_expired_transaction_cleanup_interval_ms: int
    transaction_partition_verification_enable: bool
    add_partitions_to_txn_retry_backoff_ms: int
    add_partitions_to_txn_retry_backoff_max_ms: int
    broker_heartbeat_interval_ms: int
    broker_session_timeout_ms: int
    replica_lag_time_max_ms: int
    replica_fetch_max_bytes: int
    replica_fetch_response_max_bytes: int
    replica_fetch_min_bytes: int
    replica_fetch_wait_max_ms: int
    replica_fetch_backoff_ms: int

    def __init__(self, settings: Mapping[str, str]) -> None:
        """Parse and validate the settings. Raises ConfigError that names the first invalid one."""
        # Kafka's settings that this broker lacks and can safely ignore. `_ignored` has the names that Kafka does not know either.
        self._unsupported_given = {name: text for name, text in settings.items() if can_do_without(name, text)}
        if "zookeeper.connect" in settings and "process.roles" not in settings:
            # Kafka 4 refuses this too. Such a broker must not become a cluster of its own.
            raise ConfigError("zookeeper.connect is not a setting of Kafka 4, which has no ZooKeeper: set process.roles")
        self._ignored = sorted(filter(is_unknown, settings))
        self.given: dict[str, Any] = {}  # The parsed values of the supported settings that were given at startup.
        # The sections of the JAAS file, if the command line has read one.
        self.jaas_sections: Mapping[str, list[LoginModule]] = {}
        self.unknown_variables: Mapping[str, str] = {}  # Environment variables that name no setting; set by the CLI.
        # The SCRAM users from environment variables. A new cluster starts with them, and with those given to `format`.
        self.first_users: Sequence[Record] = ()
        # The host to advertise for a listener bound to all interfaces, unless this node is a static voter. Set by the CLI.
        self.host_name = "localhost"
        # The hosts to bind in place of every interface, by the names of listeners without a host. Set by the CLI.
        self.loopback_hosts: Mapping[str, str] = {}
        self.overridden_names: set[str] = set()  # The settings that --override gives; set by the CLI.
        self.has_default_directory = False  # Whether the CLI has chosen the log directory, because the settings name none.
        self._tolerated: list[str] = []  # Warnings about values that Kafka would not start with.
        for name, text in settings.items():
            if name not in self._unsupported_given and name not in self._ignored:
                self._give(_find(name), text)
        values = self.given | {setting.name: self._value_of(setting) for setting in (*BROKER_SETTINGS, *TOPIC_ONLY)}
        if values["queued.max.request.bytes"] <= 0:
            # In Kafka that means unlimited, but here every buffer is bounded.
            values["queued.max.request.bytes"] = BY_NAME["queued.max.request.bytes"].default
        # The transaction and share topics default to the replication factor of the offsets topic, which suits the cluster's size.
        for topic in ("transaction.state.log", "share.coordinator.state.topic"):
            replicas = self.given.get(f"{topic}.replication.factor", values["offsets.topic.replication.factor"])
            values[f"{topic}.replication.factor"] = replicas
            if f"{topic}.min.isr" not in self.given:
                values[f"{topic}.min.isr"] = min(values[f"{topic}.min.isr"], replicas)
        values |= {name: known_assignors(name, values[name]) for name in ASSIGNORS}
        self._take(values)
        self._check()
        for name in self._ignored:
            self._check_unknown(name, settings[name])
        self._check_overrides()
        self._check_client_auth()
        # Whether this node joins an existing quorum via the bootstrap servers. The CLI clears it if they resolve to this node.
        self.joins_quorum = not self.voters and self._names_another_controller()

    def _give(self, setting: Setting, text: str) -> None:
        """Parse a value for the start. What a released version started with only causes a warning."""
        normalized = setting.normalized(text)
        try:
            self.given[setting.name] = setting.parse_given(normalized)
        except ConfigError as error:
            if setting.name not in TEST_SETTINGS:
                raise
            self._tolerated.append(f"{error}; it is ignored")
            return
        if normalized != text.strip():
            self._tolerated.append(f"{setting.name}={text.strip()} is taken as {normalized}, but Apache Kafka would refuse it")

    def _take(self, values: dict[str, Any]) -> None:  # Store the values, and set the attributes declared above.
        self._values = values
        for name, value in values.items():
            if attribute(name) in BrokerConfig.__annotations__:
                setattr(self, attribute(name), value)

    def changed_by(self, dynamic: Mapping[str, str]) -> "BrokerConfig":
        """Return a copy with the settings that were changed at run time. One that cannot be applied is logged and skipped."""
        values = dict(self._values)
        suggests = sum(map(is_unknown, dynamic)) <= SUGGESTIONS_MAX
        for name, text in dynamic.items():
            setting = BY_NAME.get(name) or find_override(name) or later_setting(base_name(name))
            if setting is None:
                _warn_once(f"{name} is not a setting of a broker{suggestion(name) if suggests else ''}")
            elif setting.without_effect:
                continue  # `node.ignored_settings` names these in one warning.
            elif not setting.dynamic:
                _warn_once(f"{name} belongs in the broker's file or variables; delete the stored value")
            elif name not in BY_NAME and not any(is_override_of(setting.name, listener) for listener in self._protocols):
                _warn_once(f"{name}: the listeners are {', '.join(self._protocols).lower()}")
            elif (value := _read(setting.parse_change, setting.normalized(text), None)) is not None:
                values[setting.name] = value
        changed = copy.copy(self)
        changed._take(values)
        return changed

    @property
    def given_names(self) -> list[str]:
        """The names of all settings that were given at the start, also of unknown ones."""
        return [*self.given, *self._unsupported_given, *self._ignored]

    def given_text(self, name: str) -> str | None:
        """Return a setting's value as given at the start, even if it has no effect. The value of an unknown one is hidden."""
        if name == "broker.id":
            return str(self.node_id)
        if name in self._ignored:
            return HIDDEN
        return _find(name).render(self.given[name]) if name in self.given else self._unsupported_given.get(name)

    def _value_of(self, setting: Setting) -> Any:
        """The given value, in this unit or a larger one, or the default. A negative value means no limit, in any unit."""
        if setting.name in self.given or not setting.coarser:
            return self.given.get(setting.name, setting.default)
        coarser = BY_NAME[setting.coarser]
        value = self._value_of(coarser)
        return value * coarser.unit_ms // setting.unit_ms if value >= 0 else value

    def without_effect(self) -> list[str]:
        """Return warnings for given settings without effect, except for the values in Kafka's sample files (`SHIPPED`)."""
        found, ignored = list(self._tolerated), accepted_at_the_start(self._unsupported_given)
        for name, value in self.given.items():
            setting = _find(name)
            if name not in BY_NAME and not any(is_override_of(name, listener) for listener in self._protocols):
                found.append(f"{name} has no effect: the listeners are {', '.join(self._protocols).lower()}")
            elif name in ASSIGNORS and len(value) != len(self.value(name)):
                found.append(f"{name}={_listed(value)} is taken as {_listed(self.value(name))}: Java classes cannot be loaded")
            elif name == "replica.selector.class" and value not in ("", RACK_AWARE_SELECTOR):
                found.append(f"{name}={value} has no effect: the only selector is {RACK_AWARE_SELECTOR}")
            elif setting.without_effect and setting.render(value) not in (setting.render(setting.default), SHIPPED.get(name)):
                ignored[name] = setting
        return found + warning(ignored) + ignored_lines(self._ignored)

    def doubtful_paths(self, *, windows: bool = False) -> list[str]:
        """Return a warning for each path that contains shell syntax. Like Kafka, this broker takes paths literally."""
        warnings = []
        for name in PATHS:
            path = self.given_text(name) or ""
            doubts = [*NOT_EXPANDED, LOST_BACKSLASH if windows else WINDOWS_PATH]
            if name not in self.overridden_names and not self.has_default_directory:
                doubts.append(TRAILING_COMMENT)
            warnings += [f"{name}={path}: {hint}" for sign, hint in doubts if sign.search(path)]
        return warnings

    def value(self, name: str) -> Any:
        """The typed value of the setting with Kafka's name; the most common are attributes as well."""
        return self._values[name]

    def listener_value(self, listener: str, name: str, mechanism: str = "") -> Any:
        """As `value`, unless `listener.name.…` overrides it for this listener, or for this SASL mechanism of it."""
        for key in (override_name(listener, name, mechanism), override_name(listener, name)):
            if key in self._values:
                return self._values[key]
        return self._values[name]

    @property
    def sasl_listener_names(self) -> list[str]:
        return [name for name, protocol in self._protocols.items() if protocol.uses_sasl]

    def security_protocol(self, listener: str) -> SecurityProtocol:
        return self._protocols[listener]

    def _check(self) -> None:
        if self.node_id < 0:
            raise ConfigError("node.id is not set: give this node a number of 0 or more")
        if not self.process_roles:
            raise ConfigError("process.roles is empty: it takes broker, controller, or broker,controller")
        if len(self.value("log.dirs")) > 1:
            raise ConfigError(f"log.dirs={','.join(self.value('log.dirs'))} is not supported yet: it takes one directory")
        if not self.log_directory:
            raise ConfigError("log.dir is empty: name a directory for the data in log.dirs")
        if not self.listeners:
            raise ConfigError(f"listeners is empty: name them, as in listeners={SHIPPED['listeners']}")
        self._check_metadata_directory()
        self._check_voters()
        self._check_authorizer()
        check_sessions(self._values, "group.")
        names = [endpoint.name for endpoint in self.listeners]
        self._check_listeners_of_roles(names)
        if len(set(names)) < len(names):
            raise ConfigError(
                f"listeners={_listed(self.value('listeners'))} is not allowed: each listener needs a name of its own"
            )
        self._check_advertised(names)
        used = names if self.is_controller else [*names, self.quorum_listener_name]
        self._protocols = security_protocols(self.value(PROTOCOL_MAP), used)
        if self.is_broker:
            self._check_protocols()
            self.check_cordon(self.value(CORDONED_LOG_DIRS))

    def _check_unknown(self, name: str, text: str) -> None:
        """Raise ConfigError if an unknown name looks like a misspelt security setting that this node would need."""
        meant = misspelt_protection(name, text)
        if meant is not None and self._would_protect(meant):
            raise ConfigError(
                f"{name} is not a setting of a broker; did you mean {meant}? Ignoring it could leave the broker open: "
                "correct or remove it"
            )

    def _check_overrides(self) -> None:
        """Raise ConfigError for a security setting whose prefix names no listener, unless this node would not need it."""
        # One file may serve several roles, so the listeners of other nodes count too.
        mapped = [pair.partition(":")[0].strip() for pair in self.value(PROTOCOL_MAP)]
        listeners = [*self._protocols, *mapped, *self.controller_listener_names, self.value("inter.broker.listener.name")]
        for name in self.given:
            base = base_name(name)
            is_stray = base != name and not any(is_override_of(name, listener) for listener in listeners)
            if is_stray and is_protective(base) and self._would_protect(base):
                raise ConfigError(
                    f"{name} names none of the listeners {', '.join(self._protocols).lower()}. "
                    "Ignoring it could leave the broker open: correct or remove it. In a variable, a listener's _ is written __"
                )

    def _check_client_auth(self) -> None:
        """Raise ConfigError if client certificates are required, and yet no listener would ask for one."""
        for listener in filter(self.listens_on, self._protocols):
            name, protocol = override_name(listener, CLIENT_AUTH), self._protocols[listener]
            if self.given.get(name) == "required" and not protocol.uses_tls:
                raise ConfigError(f"{name}=required needs TLS, but the listener has {protocol}: change {PROTOCOL_MAP}")
        if self.value(CLIENT_AUTH) != "required" or SecurityProtocol.SSL in self._protocols.values():
            return
        # As in Kafka (KIP-684), a listener with SASL ignores the setting without its own prefix.
        names = [override_name(listener, CLIENT_AUTH) for listener in filter(self.listens_on, self.tls_listener_names)]
        if missing := [name for name in names if name not in self.given]:
            raise ConfigError(
                f"{CLIENT_AUTH}=required does not apply to listeners with SASL: set {missing[0]}=required to demand "
                f"certificates there, or remove {CLIENT_AUTH} if the login is enough"
            )

    def _would_protect(self, name: str) -> bool:
        """Whether this security setting matters with the protocols and mechanisms that the listeners have."""
        if name.startswith("sasl.oauthbearer."):
            return any(
                "OAUTHBEARER" in map(str.upper, self.listener_value(listener, "sasl.enabled.mechanisms"))
                and not (name == JWKS_URL and self.listener_value(listener, name, "OAUTHBEARER"))
                for listener in self.sasl_listener_names
            )
        if name.startswith(("sasl.", "connections.")):
            return bool(self.sasl_listener_names)
        return bool(self.tls_listener_names) or not name.startswith("ssl.")

    def check_cordon(self, paths: Sequence[str]) -> None:
        """Raise ConfigError if `cordoned.log.dirs`, the directories that get no new replicas, names one that the node lacks."""
        if not all(map(self._means_log_directory, paths)):
            raise ConfigError(f"{CORDONED_LOG_DIRS}={_listed(paths)} is not allowed: it takes * or {self.log_directory}")

    @property
    def is_cordoned(self) -> bool:
        return any(map(self._means_log_directory, self.value(CORDONED_LOG_DIRS)))

    def _means_log_directory(self, path: str) -> bool:
        return path == "*" or posixpath.normpath(path) == posixpath.normpath(self.log_directory)

    def _check_listeners_of_roles(self, names: list[str]) -> None:
        if not self.is_controller and not self.controller_listener_names:
            raise ConfigError("controller.listener.names is empty: name the listener of the controllers, such as CONTROLLER")
        for name in self.controller_listener_names:
            if name in names and not self.is_controller:
                raise ConfigError(
                    f"listeners has the controller listener {name}, but process.roles=broker: remove it from listeners, "
                    "and keep it in controller.listener.names"
                )
            if name not in names and self.is_controller:
                last = self.listeners[-1]
                added = f"{name}://{last.host}:{last.port + 1 if last.port else 0}"
                raise ConfigError(
                    f"controller.listener.names={name} is not among the listeners {', '.join(names)}: "
                    f"add it, as in listeners={_listed(self.value('listeners'))},{added}"
                )
        if self.is_broker and not self.broker_listeners:
            raise ConfigError("listeners has only controller listeners; add one for clients")
        if not self.is_broker and self.broker_listeners:
            raise ConfigError(
                f"listeners has {self.broker_listeners[0].name}, but process.roles=controller allows only those of "
                "controller.listener.names: remove it, or set process.roles=broker,controller"
            )

    def _check_metadata_directory(self) -> None:
        directory = self.value("metadata.log.dir")
        if directory and posixpath.normpath(directory) != posixpath.normpath(self.log_directory):
            raise ConfigError(
                f"metadata.log.dir={directory} is not supported yet: move {posixpath.join(directory, '__cluster_metadata-0')} "
                f"into {self.log_directory}, and leave this setting out"
            )

    def _check_advertised(self, names: list[str]) -> None:
        for text in self.value("advertised.listeners"):
            endpoint = _endpoint("advertised.listeners", text)
            if endpoint.name not in names:
                raise ConfigError(f"advertised.listeners={text} is not allowed: it takes the listeners {', '.join(names)}")
            if endpoint.host in ("0.0.0.0", "::"):
                raise ConfigError(f"advertised.listeners={text} is not allowed: it takes an address that clients can reach")

    def _check_protocols(self) -> None:
        name, names = self.inter_broker_listener_name, [endpoint.name for endpoint in self.broker_listeners]
        if name not in names and set(self._protocols.values()) != {PLAINTEXT}:
            raise ConfigError(f"inter.broker.listener.name={name} is not allowed: it takes one of {', '.join(names)}")
        wanted, protocol = self.given.get(INTER_BROKER_PROTOCOL), self._protocols.get(name, PLAINTEXT)
        if wanted not in (None, protocol):
            raise ConfigError(
                f"{INTER_BROKER_PROTOCOL}={wanted} is not allowed: the listener between brokers, {name}, has {protocol}; "
                f"add a listener with {wanted}, or set inter.broker.listener.name alone"
            )

    def _check_authorizer(self) -> None:
        name = self.value("authorizer.class.name")
        if name not in ("", STANDARD_AUTHORIZER):
            raise ConfigError(f"authorizer.class.name={name} is not supported: it takes {STANDARD_AUTHORIZER}, or nothing")
        for user in self.super_users:
            if ":" not in user or re.search(r",\s*User:", user):
                raise ConfigError(
                    f"super.users={self.value('super.users')} is not allowed: it takes principals with their type, "
                    "and semicolons between them, as in User:broker;User:admin"
                )

    @property
    def super_users(self) -> list[str]:
        return [user.strip() for user in self.value("super.users").split(";") if user.strip()]

    def _check_voters(self) -> None:
        ids = [voter.node_id for voter in self.voters]
        twice = sorted({node_id for node_id in ids if ids.count(node_id) > 1})
        if twice:
            raise ConfigError(f"controller.quorum.voters names node {twice[0]} twice; every node has an id of its own")
        if not self.is_controller and self.node_id in ids:
            raise ConfigError(
                f"node.id={self.node_id} is among the nodes of {VOTERS}, but process.roles=broker: give it an id of its own"
            )
        if not (self.is_controller or ids or self.quorum_bootstrap_servers):
            raise ConfigError(f"process.roles=broker needs controllers: name them in {BOOTSTRAP_SERVERS} or {VOTERS}")
        if self.is_controller and ids and self.node_id not in ids:
            raise ConfigError(
                f"node.id={self.node_id} is not among the nodes {', '.join(map(str, ids))} of controller.quorum.voters: "
                "give this node one of these ids, or add it to the voters of every node; "
                "a further broker takes process.roles=broker"
            )

    def _names_another_controller(self) -> bool:
        """Return whether a bootstrap server is another node. Kafka's sample files name only the node itself."""
        endpoints = [*self.listeners, *self.advertised.values()]
        hosts = {"localhost", *(endpoint.host.lower() for endpoint in endpoints)}
        ports = {endpoint.port for endpoint in endpoints if endpoint.name in self.controller_listener_names}
        servers = self.quorum_bootstrap_servers
        return len(servers) > 1 or any(host.lower() not in hosts or port not in ports for host, port in servers)

    @property
    def is_broker(self) -> bool:
        return "broker" in self.process_roles

    @property
    def is_controller(self) -> bool:
        return "controller" in self.process_roles

    @property
    def is_alone(self) -> bool:
        """Whether the settings name no other node. Such a node may found a cluster, which others can join later."""
        return self.is_controller and len(self.voters) <= 1 and not self.joins_quorum

    def bound_host(self, listener: Endpoint) -> str:
        """Return the host that this node binds for one of its listeners. It is empty for every interface."""
        return listener.host or self.loopback_hosts.get(listener.name, "")

    def listens_on(self, listener: str) -> bool:
        """Return whether this node binds the listener. A broker-only node only connects to the controller listener."""
        return any(endpoint.name == listener for endpoint in self.listeners)

    @property
    def quorum_bootstrap_servers(self) -> list[tuple[str, int]]:
        """The hosts and ports of `controller.quorum.bootstrap.servers`."""
        found = []
        for text in self.value(BOOTSTRAP_SERVERS):
            # Like a client's bootstrap server, it may begin with the name of a listener.
            host, _, port = text.rpartition("://")[2].rpartition(":")
            if not host or "@" in host or not port.isdecimal() or int(port) > 65535:
                raise ConfigError(f"{BOOTSTRAP_SERVERS}={text} is not of the form host:port")
            found.append((host.strip("[]"), int(port)))
        return found

    @property
    def log_directory(self) -> str:
        if not self.is_broker and self.value("metadata.log.dir"):
            return str(self.value("metadata.log.dir"))
        directories = self.value("log.dirs")
        return str(directories[0] if directories else self.value("log.dir"))

    @property
    def listeners(self) -> list[Endpoint]:
        return [_endpoint("listeners", text) for text in self.value("listeners")]

    @cached_property
    def controller_listener_names(self) -> tuple[str, ...]:  # Every Fetch asks for it, and it cannot change at run time.
        return tuple(name.upper() for name in self.value("controller.listener.names"))

    @property
    def quorum_listener_name(self) -> str:
        """The listener at which nodes reach each other's controllers."""
        return next(iter(self.controller_listener_names), "CONTROLLER")

    @property
    def tls_listener_names(self) -> list[str]:
        return [name for name, protocol in self._protocols.items() if protocol.uses_tls]

    @property
    def broker_listeners(self) -> list[Endpoint]:
        return [endpoint for endpoint in self.listeners if endpoint.name not in self.controller_listener_names]

    @property
    def inter_broker_listener_name(self) -> str:
        """The listener for other brokers: the one named, or one with the protocol between brokers, or the first for clients.

        It is empty on a controller-only node that names none.
        """
        if name := self.value("inter.broker.listener.name"):
            return str(name).upper()
        names = [endpoint.name for endpoint in self.broker_listeners]
        if not names:
            return ""
        protocol = self.value(INTER_BROKER_PROTOCOL)
        fitting = [name for name in names if self._protocols[name] == protocol]
        if INTER_BROKER_PROTOCOL not in self.given and PLAINTEXT not in fitting:
            return names[0]
        return (fitting or names)[0]

    @property
    def advertised(self) -> dict[str, Endpoint]:
        """Endpoints by listener name; a listener without an advertised address uses its bound one."""
        found = {endpoint.name: endpoint for endpoint in self.listeners}
        advertised = (_endpoint("advertised.listeners", text) for text in self.value("advertised.listeners"))
        return found | {endpoint.name: endpoint for endpoint in advertised}

    @property
    def voters(self) -> list[Voter]:
        found = []
        for text in self.value("controller.quorum.voters"):
            node_id, _, address = text.partition("@")
            host, _, port = address.rpartition(":")
            if not (node_id.isdecimal() and port.isdecimal() and host):
                raise ConfigError(f"controller.quorum.voters={text} is not of the form id@host:port")
            found.append(Voter(int(node_id), host, int(port)))
        return found


class TopicConfig:
    """A topic's settings, with the broker's as defaults. Invalid ones, which a Kafka controller may allow, are ignored."""

    segment_bytes: int
    segment_ms: int
    segment_index_bytes: int
    index_interval_bytes: int
    max_message_bytes: int
    segment_jitter_ms: int
    compression_type: str
    compression_gzip_level: int
    compression_lz4_level: int
    compression_zstd_level: int
    message_timestamp_type: str
    message_timestamp_before_max_ms: int
    message_timestamp_after_max_ms: int
    retention_ms: int
    retention_bytes: int
    file_delete_delay_ms: int
    cleanup_policy: str
    delete_retention_ms: int
    min_cleanable_dirty_ratio: float
    min_compaction_lag_ms: int
    max_compaction_lag_ms: int
    flush_messages: int
    flush_ms: int
    min_insync_replicas: int
    unclean_leader_election_enable: bool
    leader_replication_throttled_replicas: tuple[str, ...]
    follower_replication_throttled_replicas: tuple[str, ...]

    def __init__(self, broker: BrokerConfig, overrides: Mapping[str, str], dynamic: Mapping[str, str] | None = None) -> None:
        """`overrides` are the topic's own settings, `dynamic` broker settings changed at run time, by broker-level name."""
        for name, setting in TOPIC_SETTINGS.items():
            assert name is not None
            value = broker.value(setting.name)
            if dynamic and setting.name in dynamic:
                value = _read(setting.parse_change, setting.normalized(dynamic[setting.name]), value)
            if name in overrides:
                value = _read(partial(parse_topic, name), setting.normalized(overrides[name]), value)
            setattr(self, attribute(name), setting.render(value) if name == "cleanup.policy" else value)
        self.checks_every_record: bool = broker.value("log.record.validation.enable")

    def check(self) -> None:
        """Raises ConfigError if two settings contradict each other."""
        if self.min_compaction_lag_ms > self.max_compaction_lag_ms:
            raise ConfigError(
                f"min.compaction.lag.ms={self.min_compaction_lag_ms} is not allowed: "
                f"it takes at most max.compaction.lag.ms={self.max_compaction_lag_ms}"
            )

    @classmethod
    def from_overrides(
        cls, broker: BrokerConfig, overrides: Mapping[str, str], dynamic: Mapping[str, str] | None = None
    ) -> "TopicConfig":
        return cls(broker, overrides, dynamic)


def _read(parse: Callable[[str], Any], text: str, otherwise: Any) -> Any:
    """The parsed value, or `otherwise` when this broker does not support it: the partition still needs its log."""
    try:
        return parse(text)
    except ConfigError as error:
        _warn_once(str(error))
        return otherwise


@lru_cache(WARNINGS_MAX)
def _warn_once(problem: str) -> None:
    log.warning("a setting in the metadata has no effect on this broker: %s", problem)


def _find(name: str) -> Setting:
    setting = find_override(name)
    if setting is None and name.startswith(LISTENER_PREFIX):
        raise ConfigError(f"{name} is a setting of Apache Kafka that is not supported yet; leave it out to do without")
    return setting or find(name)


def _listed(values: Sequence[str]) -> str:
    return ",".join(values)


def _endpoint(key: str, text: str) -> Endpoint:
    name, separator, address = text.partition("://")
    host, _, port = address.rpartition(":")
    if not separator or not port.isdecimal() or int(port) > 65535:
        raise ConfigError(f"{key}={text} is not of the form NAME://host:port")
    return Endpoint(name.upper(), host.strip("[]"), int(port))
