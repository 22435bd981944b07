"""Resolves the config providers in a broker's settings. `tinykraft_wire.client.config_providers` does the work."""

from tinykraft_wire.client import config_providers
from tinykraft_wire.client.config_providers import DIRECTORY, ENVIRONMENT, FILE, ProviderError

from tinykraft.config.setting import ConfigError

__all__ = ["DIRECTORY", "ENVIRONMENT", "FILE", "Providers"]


class Providers(config_providers.Providers):
    """Reports a reference without a value as a ConfigError, like any other wrong setting of a broker."""

    def resolved(self) -> dict[str, str]:
        try:
            return super().resolved()
        except ProviderError as error:
            raise ConfigError(str(error)) from None
