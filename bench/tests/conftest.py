"""Makes the `bench` package importable for its tests. It is not installed, so the repository's root goes on sys.path."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2]))
