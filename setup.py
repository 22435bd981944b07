"""Builds a user's service that has `[tool.bundle]`, uses setuptools, and has a link to this file as its setup.py.

The board's own distributions do not use this file. It gives setuptools what pdm_build.py gives pdm-backend (ADR 0037).
"""

import runpy
import tempfile
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

# setuptools runs this in the service's directory, which is either an unpacked source distribution or services/NAME.
HOOK_PATH = "libs/wire/pdm_build.py"
HOOK = runpy.run_path(HOOK_PATH if Path(HOOK_PATH).is_file() else f"../../{HOOK_PATH}")


class BuildModules(build_py):
    def run(self) -> None:
        super().run()
        wheel = self.get_finalized_command("install").install_lib if self.editable_mode else self.build_lib
        target = "editable" if self.editable_mode else "wheel"
        HOOK["write_files"](Path(wheel), HOOK["added_files"](Path(), self.distribution.get_name(), target))


class SourceDistribution(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, [name for name in files if name != "setup.py"])  # It may be a link.
        added = HOOK["added_files"](Path(), self.distribution.get_name(), "sdist")
        HOOK["write_files"](Path(base_dir), added | {"setup.py": Path("setup.py").read_bytes()})


# A persistent build/ directory would put modules that have since been deleted into the next wheel.
with tempfile.TemporaryDirectory() as build_base:
    setup(
        install_requires=sorted(HOOK["collect"](Path()).requirements),
        cmdclass={"build_py": BuildModules, "sdist": SourceDistribution},
        options={"build": {"build_base": build_base}},
    )
