"""tinykraft: a broker cluster in Python that speaks the Kafka wire protocol and keeps Kafka's file formats.

The layers, from the entry points down to the ground, are listed in ARCHITECTURE.md and enforced by import-linter.
"""

from tinykraft_wire.aliases import install

from tinykraft._aliases import ALIASES

__version__ = "1.4.0"

install(ALIASES)  # Keeps the former import paths of renamed modules and names working.
