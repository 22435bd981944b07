"""The build hook that makes the lines of constraints.txt the requirements of this project."""

import tempfile
from pathlib import Path

from pdm.backend.hooks import Context


def pdm_build_initialize(context: Context) -> None:
    """Fill in the requirements, and build outside the checkout."""
    lines = (context.root / "../../constraints.txt").read_text("utf-8").splitlines()
    without_comments = [line.partition("#")[0].strip() for line in lines]
    context.config.metadata["dependencies"] = [pin for pin in without_comments if pin]
    context.config.metadata["dynamic"] = []
    context.temporary = tempfile.TemporaryDirectory()  # It is removed together with the context.
    context.build_dir = Path(context.temporary.name)
