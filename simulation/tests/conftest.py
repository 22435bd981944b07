"""`simulate.py` and `sums.py` are a command beside the package, not a part of it: the tests import them from there."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))
