"""The events of the board: a catalog of types, a JSON Schema and a golden sample for each."""

# Naming one of these events validates it.
from board_events import catalog as catalog
