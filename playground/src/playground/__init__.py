"""The brokers of a browser tab: what is behind its page. Nothing here draws, and nothing here is fetched."""

from tinykraft_wire.aliases import install

from playground._aliases import ALIASES

install(ALIASES)
