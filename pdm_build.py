"""The build hook of a user's service that names this path. The board's own distributions name libs/wire/pdm_build.py."""

import runpy
from pathlib import Path

globals().update(runpy.run_path(str(Path(__file__).resolve().parent / "libs/wire/pdm_build.py")))
