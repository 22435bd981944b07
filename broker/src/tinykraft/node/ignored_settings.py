"""Warns when a broker, topic or group is given a setting without effect at run time.

Each setting is named once in the life of the node, however many topics or groups have it, so the warnings are bounded.
"""

import logging

from tinykraft.config import without_effect
from tinykraft.config.definitions import TOPIC_SETTINGS
from tinykraft.config.groups import GROUP_SETTINGS
from tinykraft.config.setting import Setting
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE, MetadataImage

log = logging.getLogger("tinykraft.config")


class IgnoredSettings:
    def __init__(self, node_id: int) -> None:
        self._own_names = ("", str(node_id))  # The resources that hold the settings of all brokers, and of this one.
        self._named: set[tuple[int, str]] = set()

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:
        """Log one warning for the settings without effect that this change of the metadata is the first to bring."""
        if after.configs is before.configs:
            return
        found = {}
        for (kind, resource), settings in after.configs.items():
            if settings is before.configs.get((kind, resource)):
                continue
            for name, text in settings.items():
                setting = self._find(kind, resource, name)
                if setting and text != setting.render(setting.default) and (kind, setting.name) not in self._named:
                    self._named.add((kind, setting.name))
                    owner = {TOPIC_RESOURCE: "topic", GROUP_RESOURCE: "group"}.get(kind)
                    found[f"{name} of {owner} {resource!r:.100}" if owner else name] = setting
        for line in without_effect.warning(found):
            log.warning("%s", line)

    def _find(self, kind: int, resource: str, name: str) -> Setting | None:
        if kind == BROKER_RESOURCE:
            return without_effect.broker_setting(name) if resource in self._own_names else None
        setting = {TOPIC_RESOURCE: TOPIC_SETTINGS, GROUP_RESOURCE: GROUP_SETTINGS}.get(kind, {}).get(name)
        return setting if setting is not None and setting.without_effect else None
