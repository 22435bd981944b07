"""Broker and topic settings under Kafka's names. `definitions` lists them, `sources` reads them, and `broker` validates them."""

from tinykraft.config.broker import BrokerConfig, TopicConfig
from tinykraft.config.setting import ConfigError

__all__ = ["BrokerConfig", "ConfigError", "TopicConfig"]
