"""Decides feature levels: those of a new cluster, and changes by UpdateFeatures.

A feature level is a number in the metadata that enables a format or protocol for the whole cluster. Every registered broker and
every voter must support every finalised level. A node whose release lacks a level cannot register, so a level rises only when an
operator asks for it (docs/adr/0009). This corresponds to Kafka's ``FeatureControlManager``.
"""

import logging
from collections.abc import Iterator, Mapping

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest
from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord, FeatureLevelRecord
from tinykraft_wire.protocol.messages.update_features import (
    FeatureUpdateKey,
    UpdatableFeatureResult,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
    UpgradeType,
)

from tinykraft.config import BrokerConfig
from tinykraft.controller.configs import MIN_INSYNC_REPLICAS
from tinykraft.controller.context import DecisionContext
from tinykraft.core import Result
from tinykraft.metadata.features import metadata_version, supported_levels
from tinykraft.metadata.image import BROKER_RESOURCE, MetadataImage
from tinykraft.metadata.records import (
    CONTROLLER_RECORDS_SINCE,
    ELR_FEATURE,
    GROUP_FEATURE,
    METADATA_VERSION_FEATURE,
    SHARE_FEATURE,
    SUPPORTED_FEATURES,
    TRANSACTION_FEATURE,
)
from tinykraft.metadata.releases import CHANGED_RECORDS, FEATURES, KRAFT_FEATURE, unmet_dependency
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE

log = logging.getLogger("tinykraft.controller")
UPDATE_FAILED_PREFIX = "The update failed for all features since the following feature had an error: "
# Reasons are cut to this length, because they repeat the feature's name, which alone can fill an error message.
REASON_LENGTH_MAX = 1000
# An older controller rejects a forwarded request that it does not know with INVALID_REQUEST.
CONTROLLER_TOO_OLD_MESSAGE = (
    "the release of the active controller cannot change feature levels: restart every node on this release first"
)
# An older release may lack these features. The internal topic of each exists only once a client has used it.
STATE_TOPIC_BY_FEATURE = {
    TRANSACTION_FEATURE: TRANSACTION_STATE,
    GROUP_FEATURE: CONSUMER_OFFSETS,
    SHARE_FEATURE: SHARE_GROUP_STATE,
}


def level_records(levels: Mapping[str, int]) -> list[Record]:
    """Return records for the levels, metadata.version first since others depend on it. kraft.version has no such record."""
    names = sorted(levels.keys() - {KRAFT_FEATURE}, key=lambda name: (name != METADATA_VERSION_FEATURE, name))
    return [FeatureLevelRecord(name=name, feature_level=levels[name]) for name in names]


def finalized_levels(context: DecisionContext) -> dict[str, int]:
    """Return the cluster's levels: those in the metadata, and the quorum's kraft.version."""
    return {**context.image.features, KRAFT_FEATURE: int(context.has_dynamic_quorum)}


def elr_safety_records(image: MetadataImage, config: BrokerConfig) -> list[Record]:
    """Return records that set a cluster-wide min.insync.replicas if there is none, and remove per-broker values.

    Eligible leader replicas (ELR, KIP-966) are safe only if all nodes use one value (Kafka's ``maybeGenerateElrSafetyRecords``).
    """
    values: dict[str, str | None] = {}
    if MIN_INSYNC_REPLICAS not in image.config(BROKER_RESOURCE, ""):
        values[""] = str(config.value(MIN_INSYNC_REPLICAS))
    for (kind, broker), settings in sorted(image.configs.items()):
        if kind == BROKER_RESOURCE and broker and MIN_INSYNC_REPLICAS in settings:
            values[broker] = None
    return [
        ConfigRecord(resource_type=BROKER_RESOURCE, resource_name=broker, name=MIN_INSYNC_REPLICAS, value=value)
        for broker, value in values.items()
    ]


def features_to_disable_for_voter(request: BrokerRegistrationRequest, context: DecisionContext) -> dict[str, int]:
    """Return the features to turn off (level 0) so that a voter running an older release can join a new cluster.

    The first controller chose the levels before it knew the other voters. A feature that may already be in use stays on.
    """
    image, node_id = context.image, request.broker_id
    if node_id not in context.voter_ids or node_id in image.brokers or node_id in image.controllers:
        return {}
    lacking = image.features.keys() - {feature.name for feature in request.features}
    return {name: 0 for name, topic in STATE_TOPIC_BY_FEATURE.items() if name in lacking and topic not in image.topics}


def update_features(request: UpdateFeaturesRequest, context: DecisionContext) -> Result[Record, UpdateFeaturesResponse]:
    """Change all requested levels or none. As in Kafka, version 0 only upgrades: its `allow_downgrade` has no effect."""
    updates = {update.feature: update for update in request.feature_updates}
    levels = {name: update.max_version_level for name, update in updates.items()}
    after = {**context.image.features, **levels}
    for update in updates.values():
        if (reason := _refusal(update, after, context)) is not None:
            reason = reason[:REASON_LENGTH_MAX]
            log.warning("rejected a change of feature levels: %s", reason)
            message = UPDATE_FAILED_PREFIX + reason
            return Result(UpdateFeaturesResponse(error_code=ErrorCode.INVALID_UPDATE_VERSION, error_message=message))
    results = [UpdatableFeatureResult(feature=update.feature, error_message=None) for update in request.feature_updates]
    response = UpdateFeaturesResponse(error_message=None, results=results)
    if request.validate_only:
        return Result(response)
    for name, level in levels.items():
        if level != (before := finalized_levels(context).get(name, 0)):
            log.info("changing %s from %d to %d", name, before, level)
    config_records = elr_safety_records(context.image, context.config) if levels.get(ELR_FEATURE) else []
    return Result(response, [*config_records, *level_records(levels)])


def raises_kraft_version(request: UpdateFeaturesRequest, response: UpdateFeaturesResponse) -> bool:
    """Return whether an accepted request enables changeable voters (kraft.version 1). Raft writes that level, and may refuse."""
    levels = {update.feature: update.max_version_level for update in request.feature_updates}
    return response.error_code == ErrorCode.NONE and bool(levels.get(KRAFT_FEATURE))


def refuse_update(request: UpdateFeaturesRequest, error: KafkaError) -> UpdateFeaturesResponse:
    message = CONTROLLER_TOO_OLD_MESSAGE if error.code is ErrorCode.INVALID_REQUEST else error.message
    return UpdateFeaturesResponse(error_code=error.code, error_message=message)


def _refusal(update: FeatureUpdateKey, after: Mapping[str, int], context: DecisionContext) -> str | None:
    """Return why an update is refused, or None. The wording is Kafka's, since its tools print it."""
    name, level = update.feature, update.max_version_level
    before = finalized_levels(context).get(name, 0)
    if (reason := next(_objections(update, before, after, context), None)) is not None:
        return f"Invalid update version {level} for feature {name}. {reason}"
    # A downgrade may not cross a metadata version that added records or fields.
    if name == METADATA_VERSION_FEATURE and any(level < version <= before for version in CHANGED_RECORDS):
        reason = "Refusing to perform the requested downgrade because it might delete metadata information."
        if update.upgrade_type == UpgradeType.UNSAFE_DOWNGRADE:
            reason = "Unsafe metadata downgrade is not supported in this version."
        return f"Unsupported metadata.version downgrade from {before} to {level}. {reason}"
    return None


def _objections(update: FeatureUpdateKey, before: int, after: Mapping[str, int], context: DecisionContext) -> Iterator[str]:
    """Yield the reasons against an update, in the order in which Kafka checks them."""
    name, level = update.feature, update.max_version_level
    if update.upgrade_type not in tuple(UpgradeType):
        yield "The controller does not support the given upgrade type."
    if level < 0:
        yield "A feature version cannot be less than 0."
    for node, levels in _supported(name, context):
        if levels is None:
            yield f"{node} has not registered, and may not support this feature"
        elif not levels[0] <= level <= levels[1]:
            shown = "-".join(map(str, dict.fromkeys(levels)))
            yield f"{node} only supports versions {shown}" if levels[1] else f"{node} does not support this feature."
    if level < before and update.upgrade_type == UpgradeType.UPGRADE:
        yield "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
    if level > before and update.upgrade_type != UpgradeType.UPGRADE:
        yield "Can't downgrade to a newer version."
    if name == KRAFT_FEATURE and level < before:
        yield "Can't downgrade the version of this feature."
    if name != METADATA_VERSION_FEATURE and name not in FEATURES:
        yield f"Feature {name} not found."
    if (reason := unmet_dependency(name, after)) is not None:
        yield reason


def _supported(name: str, context: DecisionContext) -> Iterator[tuple[str, tuple[int, int] | None]]:
    """Yield each node, fenced brokers included, with its range of supported levels; None for an unregistered voter."""
    image, own_id = context.image, context.config.node_id
    yield f"Local controller {own_id}", SUPPORTED_FEATURES.get(name, (0, 0))
    for node_id, broker in sorted(image.brokers.items()):
        yield f"Broker {node_id}", supported_levels(broker.features, name)
    if metadata_version(image) < CONTROLLER_RECORDS_SINCE:
        return
    # A controller that was removed from a dynamic quorum stays registered, and must not hold back the levels for good.
    registered = () if context.has_dynamic_quorum else image.controllers
    for node_id in sorted({*registered, *context.voter_ids} - {own_id}):
        if node_id in image.controllers:
            yield f"Controller {node_id}", supported_levels(image.controllers[node_id].features, name)
        else:
            yield f"controller {node_id}", None
