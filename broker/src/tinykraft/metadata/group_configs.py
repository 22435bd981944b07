"""Caches the settings of each consumer or share group until the metadata changes, as heartbeats and fetches read them."""

from collections.abc import Mapping

from tinykraft.config import BrokerConfig
from tinykraft.config.groups import GroupConfig
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, MetadataImage, ResourceKey


class GroupConfigs:
    """`of` returns a group's own settings on top of the broker's. Groups without their own share the cache key None."""

    def __init__(self, config: BrokerConfig) -> None:
        self._static = self._current = config
        self._source: Mapping[ResourceKey, Mapping[str, str]] | None = None
        self._cache: dict[str | None, GroupConfig] = {}

    def of(self, image: MetadataImage, group_id: str) -> GroupConfig:
        if image.configs is not self._source:  # Images are immutable, so changed settings are a new object.
            self._source, self._cache = image.configs, {}
            # Broker settings changed at run time: the cluster-wide defaults (the name ""), then this node's overrides.
            dynamic = {**image.config(BROKER_RESOURCE, ""), **image.config(BROKER_RESOURCE, str(self._static.node_id))}
            self._current = self._static.changed_by(dynamic)
        own = image.config(GROUP_RESOURCE, group_id)
        key = group_id if own else None
        if key not in self._cache:
            self._cache[key] = GroupConfig(self._current, own)
        return self._cache[key]
