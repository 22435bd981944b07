"""Builds a node's registrations as a broker and as a controller, with its advertised endpoints and supported features.

A controller registers so that clients of one controller can find the others (KIP-919); the quorum itself uses only its set of
voters. Source: ``ListenerInfo``, ``ControllerRegistrationManager``.
"""

import logging
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import controller_registration as controllers
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, Feature, Listener

from tinykraft.clock.port import Clock, Timer
from tinykraft.config import BrokerConfig
from tinykraft.config.listeners import LOCAL_HOST
from tinykraft.log.properties import MetaProperties
from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.records import CONTROLLER_RECORDS_SINCE, SUPPORTED_FEATURES
from tinykraft.server.services import Controller

log = logging.getLogger("tinykraft.node")
CONTROLLER_REGISTRATION_VERSION = 0
# The backoff after an error. It can be long, since only tools need a controller's registration.
RETRY_MS = 500
# A quorum with fixed voters rejects any other controller until an operator upgrades it to dynamic voters, so retry rarely.
REJECTED_RETRY_MS = 5000
# A listener on one of these hosts is bound to every address, and cannot be advertised as it is.
EVERY_ADDRESS = frozenset({"", "0.0.0.0", "::"})


def registration_request(
    config: BrokerConfig,
    ports: Mapping[str, int],
    meta: MetaProperties,
    incarnation_id: uuid.UUID,
    previous_broker_epoch: int,
) -> BrokerRegistrationRequest:
    """Build the broker's registration. `ports` has the bound ports, for the listeners that asked for any free one."""
    names = [endpoint.name for endpoint in config.broker_listeners]
    listeners = [
        Listener(name=name, host=host, port=port, security_protocol=config.security_protocol(name).id)
        for name, host, port in _advertised(config, names, ports)
    ]
    return BrokerRegistrationRequest(
        broker_id=config.node_id,
        cluster_id=meta.cluster_id,
        incarnation_id=incarnation_id,
        listeners=listeners,
        features=[
            Feature(name=name, min_supported_version=lowest, max_supported_version=highest)
            for name, (lowest, highest) in SUPPORTED_FEATURES.items()
        ],
        rack=config.value("broker.rack") or None,
        log_dirs=[meta.directory_id],
        previous_broker_epoch=previous_broker_epoch,
    )


def controller_registration_request(
    config: BrokerConfig, ports: Mapping[str, int], incarnation_id: uuid.UUID
) -> controllers.ControllerRegistrationRequest:
    """Build the controller's registration. A listener on a wildcard address gets its host from `controller.quorum.voters`."""
    return controllers.ControllerRegistrationRequest(
        controller_id=config.node_id,
        incarnation_id=incarnation_id,
        zk_migration_ready=False,
        listeners=[
            controllers.Listener(name=name, host=host, port=port, security_protocol=config.security_protocol(name).id)
            for name, host, port in _advertised(config, config.controller_listener_names, ports)
        ],
        features=[
            controllers.Feature(name=name, min_supported_version=lowest, max_supported_version=highest)
            for name, (lowest, highest) in SUPPORTED_FEATURES.items()
        ],
    )


def advertised_hosts(config: BrokerConfig) -> dict[str, str]:
    """Return the host under which each listener is registered, by the listener's name."""
    own_host = next((voter.host for voter in config.voters if voter.node_id == config.node_id), config.host_name)
    # Only a single-node cluster may advertise localhost: other nodes would look for this broker on their own machine.
    for_clients = LOCAL_HOST if config.is_alone else own_host
    found = {}
    for name, endpoint in config.advertised.items():
        known_as = own_host if name in config.controller_listener_names else for_clients
        found[name] = known_as if endpoint.host in EVERY_ADDRESS else endpoint.host
    return found


def _advertised(config: BrokerConfig, names: Iterable[str], ports: Mapping[str, int]) -> Iterator[tuple[str, str, int]]:
    """Yield the advertised name, host and port of these listeners."""
    hosts = advertised_hosts(config)
    for name in names:
        yield name, hosts[name], config.advertised[name].port or ports[name]


class ControllerRegistration:
    """Registers this node's controller once per incarnation (run of the process). `follow` gets each change of the metadata."""

    def __init__(
        self, clock: Clock, controller: Controller, request: Callable[[], controllers.ControllerRegistrationRequest]
    ) -> None:
        self._clock = clock
        self._controller = controller
        self._request = request
        self._asked = self._was_rejected = False
        self._timer: Timer | None = None
        self._stopped = False

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:
        """Ask to be registered, unless this incarnation of the controller is, or has asked already."""
        if self._asked or self._stopped or metadata_version(after) < CONTROLLER_RECORDS_SINCE:
            return
        request = self._request()
        known = after.controllers.get(request.controller_id)
        self._asked = True
        if known is None or known.incarnation_id != request.incarnation_id:
            self._controller.submit(request, CONTROLLER_REGISTRATION_VERSION, self._on_response)

    def _on_response(self, response: controllers.ControllerRegistrationResponse) -> None:
        is_rejected = response.error_code == ErrorCode.INCONSISTENT_VOTER_SET
        if is_rejected and not self._was_rejected:
            self._was_rejected = True
            log.error("the registration of this node's controller was rejected: %s", response.error_message)
        if response.error_code != ErrorCode.NONE and not self._stopped:
            delay_ms = REJECTED_RETRY_MS if is_rejected else RETRY_MS
            self._timer = self._clock.call_at(self._clock.monotonic_ms() + delay_ms, self._again)

    def _again(self) -> None:
        self._timer = None
        self._controller.submit(self._request(), CONTROLLER_REGISTRATION_VERSION, self._on_response)

    def stop(self) -> None:
        self._stopped = True
        if self._timer is not None:
            self._timer.cancel()
