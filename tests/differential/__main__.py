"""The commands of the differential test: `.venv/bin/python tests/differential --help`. README.md describes them."""

import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:1] = [str(TESTS), str(TESTS / "support")]

from differential.commands import main  # noqa: E402

sys.exit(main())
