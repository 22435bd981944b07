"""Tells what the feature levels (cluster-wide version switches, KIP-584) allow. `controller/features.py` changes the levels.

Transactions work at every `transaction.version`: 1 selects the flexible records of `__transaction_state`, and 2 lets clients use
the protocol of KIP-890. Every broker must support transactions, since any of them may become the leader of a partition that a
transaction writes to.
"""

from collections.abc import Iterable, Mapping

from tinykraft.config import BrokerConfig
from tinykraft.metadata.image import FeatureRange, MetadataImage
from tinykraft.metadata.records import (
    ELR_FEATURE,
    GROUP_FEATURE,
    METADATA_VERSION,
    METADATA_VERSION_FEATURE,
    SHARE_FEATURE,
    SUPPORTED_FEATURES,
    TRANSACTION_FEATURE,
)
from tinykraft.metadata.releases import KRAFT_FEATURE

# The levels of a new cluster. `kraft.version` is not metadata: it belongs to the quorum (`raft.kraft_version`).
NEWEST_LEVELS = {name: highest for name, (_, highest) in SUPPORTED_FEATURES.items() if highest and name != KRAFT_FEATURE}


def within_support(levels: Mapping[str, int]) -> dict[str, int]:
    """Cap the levels at what this release supports, and drop the features that are off or unknown."""
    return {name: min(level, NEWEST_LEVELS[name]) for name, level in levels.items() if level > 0 and name in NEWEST_LEVELS}


def supported_levels(features: Iterable[FeatureRange], name: str) -> tuple[int, int]:
    """The lowest and highest level that a node has registered; one that does not know the feature supports only 0."""
    return next(((feature.lowest, feature.highest) for feature in features if feature.name == name), (0, 0))


def metadata_version(image: MetadataImage) -> int:
    """The finalised `metadata.version`; the newest one while the metadata log is still empty."""
    return image.features.get(METADATA_VERSION_FEATURE, METADATA_VERSION)


def has_elr(image: MetadataImage) -> bool:
    """Whether partitions have eligible leader replicas (KIP-966); true by default while the metadata log is still empty."""
    return not image.features or ELR_FEATURE in image.features


def transaction_version(image: MetadataImage) -> int:
    """The finalised `transaction.version`: 0, 1 or 2."""
    return image.features.get(TRANSACTION_FEATURE, 0)


def why_no_transactions(image: MetadataImage) -> str | None:
    """Return the reason to reject transactional ids, or None if every registered broker supports transactions."""
    if transaction_version(image):
        # No broker can register that does not support a finalised level.
        return None
    lacking = sorted(
        key for key, broker in image.brokers.items() if supported_levels(broker.features, TRANSACTION_FEATURE) == (0, 0)
    )
    if not lacking:
        return None
    return (
        f"the release of broker {', '.join(map(str, lacking))} has no transactions: "
        "restart it on this release, or remove it with `kafka-cluster.sh unregister` if it will not come back"
    )


def why_no_consumer_groups(image: MetadataImage, config: BrokerConfig) -> str | None:
    """Return the reason to reject the consumer protocol of KIP-848, or None if it is enabled."""
    if "consumer" not in config.value("group.coordinator.rebalance.protocols"):
        return "group.coordinator.rebalance.protocols does not name consumer: add it, or set group.protocol=classic"
    return _why_off(image, GROUP_FEATURE, "consumer groups of KIP-848")


def why_no_share_groups(image: MetadataImage) -> str | None:
    """Return the reason to reject share groups (KIP-932), or None if they are enabled."""
    return _why_off(image, SHARE_FEATURE, "share groups")


def _why_off(image: MetadataImage, feature: str, what: str) -> str | None:
    if image.features.get(feature):
        return None
    return f"{what} are off in this cluster: run `tinykraft features --bootstrap-server HOST:PORT upgrade --feature {feature}=1`"
