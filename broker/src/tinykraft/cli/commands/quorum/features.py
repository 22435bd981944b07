"""`tinykraft features`: describe, raise and lower the feature levels of a cluster, with the output of kafka-features.sh.

After all nodes of an older release have been restarted on this one:  tinykraft features upgrade --feature transaction.version=2
--release-version stands for the levels that Apache Kafka gives that release, as far as the brokers have them.
It never raises kraft.version, which cannot be lowered again: that takes --feature kraft.version=1.
"""

import argparse
import sys
from collections.abc import Iterable, Mapping

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tinykraft_wire.protocol.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
    UpgradeType,
)

from tinykraft import __version__
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.feature_options import named_levels, release_level
from tinykraft.cli.failures import Failure, UsageError, meaning
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, run
from tinykraft.cli.risks import warn
from tinykraft.controller.risks import of_features
from tinykraft.metadata.records import METADATA_VERSION, METADATA_VERSION_FEATURE
from tinykraft.metadata.releases import DEPENDENCIES, FEATURES, KRAFT_FEATURE, RELEASES, levels_of_release

# A feature level switches a format or protocol on; 0 is off. Nodes support a range, and the cluster has one finalized level.
DESCRIBE, UPGRADE, DOWNGRADE, DISABLE = "describe", "upgrade", "downgrade", "disable"
MAPPING, DEPENDS = "version-mapping", "feature-dependencies"
# For each subcommand, the options that it accepts.
COMMANDS = {
    DESCRIBE: ("node_id",),
    UPGRADE: ("feature", "release_version", "metadata", "dry_run"),
    DOWNGRADE: ("feature", "release_version", "metadata", "dry_run", "unsafe"),
    DISABLE: ("feature", "dry_run", "unsafe"),
    MAPPING: ("release_version",),
    DEPENDS: ("feature",),
}


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("features", __doc__, controllers=True)
    parser.add_argument("command", choices=COMMANDS)
    parser.add_argument("--feature", action="append", metavar="NAME=LEVEL", help="one feature; only its name with disable")
    parser.add_argument("--release-version", metavar="RELEASE", help="all features at the levels of a release, such as 4.3")
    parser.add_argument("--metadata", metavar="RELEASE", help="only metadata.version; deprecated in Apache Kafka")
    parser.add_argument("--dry-run", action="store_true", default=None, help="only check whether it can be done")
    parser.add_argument("--unsafe", action="store_true", default=None, help="downgrade even if metadata may be lost")
    parser.add_argument("--node-id", type=int, help="with describe: the node to ask")
    return parser


def _run(options: argparse.Namespace) -> int:
    for name in sorted({name for names in COMMANDS.values() for name in names} - set(COMMANDS[options.command])):
        if getattr(options, name) is not None:
            raise UsageError(f"--{name.replace('_', '-')} does not go with {options.command}")
    if options.command == MAPPING:
        _print_mapping(RELEASES[METADATA_VERSION] if options.release_version is None else options.release_version)
        return 0
    if options.command == DEPENDS:
        _print_dependencies(options.feature)
        return 0
    levels = {} if options.command == DESCRIBE else _wanted(options)
    with connect(options, "features", client_settings(options.command_config, [])) as cluster:
        if options.command == DESCRIBE:
            _describe(api_versions(_described_node(cluster, options.node_id)))
        else:
            _update(cluster, options, levels)
    return 0


def api_versions(node: Connection) -> ApiVersionsResponse:
    """Ask a node for its supported APIs and features, and for the finalized feature levels of its cluster."""
    request = ApiVersionsRequest(client_software_name="tinykraft", client_software_version=__version__)
    return node.ask(request, ApiVersionsResponse)


def _described_node(cluster: Cluster, node_id: int | None) -> Connection:
    if node_id is not None and node_id < 0:
        raise UsageError(f"Invalid node id {node_id}: must be non-negative.")
    # This also rejects a controller's address in --bootstrap-server, and the reverse.
    known = sorted(broker.broker_id for broker in cluster.describe().brokers)
    if node_id is not None and node_id not in known:
        raise UsageError(f"node {node_id} is not available; these are: {', '.join(map(str, known))}")
    return cluster.any() if node_id is None else cluster.node(node_id)


def _describe(versions: ApiVersionsResponse) -> None:
    finalized = {feature.name: feature.max_version_level for feature in versions.finalized_features}
    epoch = versions.finalized_features_epoch if versions.finalized_features_epoch >= 0 else "-"
    for feature in sorted(versions.supported_features, key=lambda feature: feature.name):
        levels = (feature.min_version, feature.max_version, finalized.get(feature.name, 0))
        lowest, highest, level = (_shown(feature.name, number) for number in levels)
        print(
            f"Feature: {feature.name:<40}  SupportedMinVersion: {lowest:<15}  SupportedMaxVersion: {highest:<15}  "
            f"FinalizedVersionLevel: {level:<15}  Epoch: {epoch}"
        )


def _shown(name: str, level: int) -> str:
    return RELEASES.get(level, f"UNKNOWN {level}") if name == METADATA_VERSION_FEATURE else str(level)


def _print_mapping(release: str) -> None:
    for name, level in levels_of_release(release_level(release)).items():
        print(f"{name}={level} ({release})" if name == METADATA_VERSION_FEATURE else f"{name}={level}")


def _print_dependencies(pairs: list[str] | None) -> None:
    if not pairs:
        raise UsageError(f"{DEPENDS} needs --feature NAME=LEVEL")
    for name, level in (named_level for pair in pairs for named_level in named_levels([pair]).items()):
        if name == METADATA_VERSION_FEATURE:
            if level not in RELEASES:
                raise UsageError(f"Unknown metadata.version {level}")
            print(f"{name}={level} ({RELEASES[level]}) has no dependencies.")
        elif name not in FEATURES:
            raise UsageError(f"Unknown feature: {name}")
        elif not 0 <= level <= FEATURES[name][0]:  # [0] is the feature's highest level.
            raise UsageError(f"No feature:{name} with feature level {level}")
        elif needed := DEPENDENCIES.get((name, level)):
            print(f"{name}={level} requires:\n    {METADATA_VERSION_FEATURE}={needed} ({RELEASES[needed]})")
        else:
            print(f"{name}={level} has no dependencies.")


def _wanted(options: argparse.Namespace) -> dict[str, int]:
    """Return the level that the options request for each feature. An upgrade to a release leaves out its features at 0."""
    pairs = options.feature or []
    if options.release_version is not None:
        if pairs or options.metadata is not None:
            raise UsageError("Can not specify `release-version` with other feature flags.")
        levels = levels_of_release(release_level(options.release_version))
        return {name: level for name, level in levels.items() if level or options.command != UPGRADE}
    if options.command == DISABLE:
        if any("=" in name for name in pairs):
            raise UsageError(f"{DISABLE} takes the name of a feature without a level")
        pairs = [f"{name}=0" for name in pairs]
    if options.metadata is not None:
        print(" `metadata` flag is deprecated and may be removed in a future release.")
        pairs = [f"{METADATA_VERSION_FEATURE}={release_level(options.metadata)}", *pairs]
    if not pairs:
        raise UsageError(f"You must specify at least one feature to {options.command}")
    return named_levels(pairs)


def _update(cluster: Cluster, options: argparse.Namespace, levels: dict[str, int]) -> None:
    def node() -> Connection:
        return cluster.any() if options.bootstrap_controller is None else cluster.active_controller()

    cluster.describe()  # Rejects a controller's address in --bootstrap-server, and the reverse.
    versions = api_versions(node())
    if all(api.api_key != ApiKey.UPDATE_FEATURES for api in versions.api_keys):
        raise Failure(f"the release of {node().address} cannot change feature levels: restart every node on this release first")
    if options.release_version is not None:
        levels = _supported(levels, versions)
    kind = UpgradeType.UNSAFE_DOWNGRADE if options.unsafe else UpgradeType.SAFE_DOWNGRADE
    kind = UpgradeType.UPGRADE if options.command == UPGRADE else kind
    request = UpdateFeaturesRequest(
        # 90% of the client's timeout, in ms, so that the broker's error arrives first if no controller is active.
        timeout_ms=int(cluster.request_timeout_s * 900),
        feature_updates=[FeatureUpdateKey(feature=name, max_version_level=at, upgrade_type=kind) for name, at in levels.items()],
        validate_only=bool(options.dry_run),
    )

    def send() -> UpdateFeaturesResponse:
        response = node().ask(request, UpdateFeaturesResponse)
        if response.error_code == ErrorCode.NOT_CONTROLLER:
            raise KafkaError(ErrorCode.NOT_CONTROLLER, "no controller is active: are most of the controllers running?")
        return response

    failures = _failures(levels, with_retries(send, [ErrorCode.NOT_CONTROLLER]))
    before = {feature.name: feature.max_version_level for feature in versions.finalized_features}
    warn(of_features(before, {name: level for name, level in levels.items() if name not in failures}))  # Risky changes.
    _report(options, levels, failures)


def _supported(levels: Mapping[str, int], versions: ApiVersionsResponse) -> dict[str, int]:
    """Drop the features that the brokers do not support from a release's levels, since one would fail the whole request."""
    supported = {feature.name for feature in versions.supported_features if feature.max_version}
    if lacking := sorted(name for name, level in levels.items() if level and name not in supported):
        print(f"tinykraft features: left at 0, since the brokers lack them: {', '.join(lacking)}", file=sys.stderr)
    is_dynamic = any(feature.name == KRAFT_FEATURE and feature.max_version_level for feature in versions.finalized_features)
    if KRAFT_FEATURE in supported and levels.get(KRAFT_FEATURE) and not is_dynamic:
        print(f"tinykraft features: left at 0, since there is no way back: {KRAFT_FEATURE}; --feature raises it", file=sys.stderr)
        supported.remove(KRAFT_FEATURE)
    return {name: level for name, level in levels.items() if name in supported}


def _failures(names: Iterable[str], response: UpdateFeaturesResponse) -> dict[str, str]:
    """Return the error message of each feature that failed. Before 4.0, Apache Kafka could fail features individually."""
    if response.error_code != ErrorCode.NONE:
        return dict.fromkeys(names, meaning(response.error_code, response.error_message))
    return {result.feature: meaning(result.error_code, result.error_message) for result in response.results if result.error_code}


def _report(options: argparse.Namespace, levels: Mapping[str, int], failures: Mapping[str, str]) -> None:
    command = options.command
    for name, level in sorted(levels.items()):
        target = "" if command == DISABLE else f" to {level}"
        if name in failures:
            print(f"{'Can' if options.dry_run else 'Could'} not {command} {name}{target}. {failures[name]}")
        else:
            print(f"{name} {'can be' if options.dry_run else 'was'} {command}d{target}.")
    if failures:
        raise Failure(f"{len(failures)} out of {len(levels)} operation(s) failed.")
