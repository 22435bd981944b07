"""`tinykraft metadata-quorum add-controller` and `remove-controller`, with the options and output of kafka-metadata-quorum.sh."""

import argparse
from collections.abc import Mapping
from pathlib import Path

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse, Listener
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.commands.node.data_directory import default_directory, names_a_directory
from tinykraft.cli.commands.node.initial_voters import parse_directory_id
from tinykraft.cli.commands.node.start import find_host_name
from tinykraft.cli.commands.quorum.features import api_versions
from tinykraft.cli.failures import Failure, UsageError, check
from tinykraft.cli.options import client_settings, connect, read_properties
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.definitions import BY_NAME
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.raft.endpoints import own_endpoints

# Retriable errors: the leader has moved, another change is in progress, or the new voter is still catching up.
NOT_YET = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_CONTROLLER, ErrorCode.REQUEST_TIMED_OUT)
# The prefixes of the settings that identify and locate a controller. Other settings may be valid only on Apache Kafka.
IDENTITY = ("node.id", "process.roles", "listener", "advertised.", "controller.", "inter.broker.", "log.dir")


def endpoint_text(name: str, host: str, port: int) -> str:
    return f"{name}://[{host}]:{port}" if ":" in host else f"{name}://{host}:{port}"


def add_controller(options: argparse.Namespace) -> None:
    """Add the controller whose settings are in --command-config. That file also has the settings of this client."""
    settings = read_properties(options.command_config)
    if "node.id" not in settings:
        raise UsageError("add-controller needs --command-config with the properties file of the new controller, and its node.id")
    config, meta = _identity(settings, options.command_config)
    listeners = [Listener(name=endpoint.name, host=endpoint.host, port=endpoint.port) for endpoint in own_endpoints(config, {})]
    request = AddRaftVoterRequest(
        cluster_id=meta.cluster_id, voter_id=config.node_id, voter_directory_id=meta.directory_id, listeners=listeners
    )
    if not options.dry_run:
        _submit(options, client_settings(options.command_config, [], known=settings), request)
    print(
        f"{'DRY RUN of adding' if options.dry_run else 'Added'} controller {config.node_id} "
        f"with directory id {uuid_to_base64(meta.directory_id)} "
        f"and endpoints: {', '.join(endpoint_text(listener.name, listener.host, listener.port) for listener in listeners)}"
    )


def _identity(settings: Mapping[str, str], file: str) -> tuple[BrokerConfig, MetaProperties]:
    """Return the new controller's settings, and the meta.properties of its log directory, which has its directory id."""
    own = {name: text for name, text in settings.items() if name.startswith(IDENTITY) and name in BY_NAME}  # Known settings only.
    if directory := settings.get("metadata.log.dir") or settings.get("log.dirs", "").split(",")[0]:
        own["log.dirs"] = directory
    try:
        if not names_a_directory(own):
            own["log.dir"] = default_directory().as_posix()
        config = BrokerConfig(own)
        if not config.is_controller:
            raise ConfigError("process.roles does not include controller")
        find_host_name(config)  # Sets the host that is advertised for a listener on all interfaces.
        return config, MetaProperties.parse(Path(config.log_directory, MetaProperties.FILE).read_bytes(), config.log_directory)
    except (ConfigError, DirectoryError) as error:
        raise UsageError(f"{file}: {error}") from None
    except OSError as error:
        raise UsageError(f"cannot read {error.filename} ({error.strerror}): run this where the new controller runs") from None


def remove_controller(options: argparse.Namespace) -> None:
    node_id, directory = options.controller_id, options.controller_directory_id
    if node_id is None or directory is None:
        raise UsageError("remove-controller needs --controller-id and --controller-directory-id; `describe --status` shows both")
    if not 0 <= node_id < 2**31:
        raise UsageError(f"--controller-id {node_id} is not allowed: it takes a node id from 0 to {2**31 - 1}")
    directory_id = parse_directory_id(directory, "--controller-directory-id")
    if not options.dry_run:
        request = RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=directory_id)
        _submit(options, client_settings(options.command_config, []), request)
    print(f"{'DRY RUN of removing' if options.dry_run else 'Removed'} KRaft controller {node_id} with directory id {directory}")


def _submit(
    options: argparse.Namespace, settings: Mapping[str, str], request: AddRaftVoterRequest | RemoveRaftVoterRequest
) -> None:
    with connect(options, "metadata-quorum", settings) as cluster:
        cluster.describe()  # Rejects a controller's address in --bootstrap-server, and the reverse.
        if all(api.api_key != ApiKey.ADD_RAFT_VOTER for api in api_versions(cluster.any()).api_keys):
            raise Failure(
                f"the release of {cluster.any().address} cannot change voters: restart every node on this release first"
            )

        def send() -> None:
            node = cluster.any() if options.bootstrap_controller is None else cluster.active_controller()
            response: AddRaftVoterResponse | RemoveRaftVoterResponse
            if isinstance(request, AddRaftVoterRequest):
                # 90% of the client's timeout, in ms, so that the leader's response arrives first.
                request.timeout_ms = int(cluster.request_timeout_s * 900)
                response = node.ask(request, AddRaftVoterResponse)
            else:
                response = node.ask(request, RemoveRaftVoterResponse)
            check(response.error_code, message=response.error_message)

        with_retries(send, NOT_YET, cluster.request_timeout_s)
