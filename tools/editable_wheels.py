"""Builds the editable wheels (PEP 660) of the members for `./board`: editable_wheels.py DIRECTORY MEMBER...

`pip install -e` builds the same wheels, but one after the other, and starts Python and imports the back end three times for each.
Here pdm-backend is imported once, and the builds run on all cores. A user's service may use setuptools instead.
"""

import importlib
import multiprocessing
import os
import sys
import tomllib
from functools import partial
from pathlib import Path

import pdm.backend.editable


def build(directory: str, member: str) -> None:
    os.chdir(member)
    try:
        if tomllib.loads(Path("pyproject.toml").read_text("utf-8")).get("build-system", {}).get("build-backend") == "pdm.backend":
            # The launcher recognises the wheels that it has installed by this tag, which setuptools gives them too.
            pdm.backend.build_editable(directory, {"--build-number": "0.editable"})
        else:
            importlib.import_module("setuptools.build_meta").build_editable(directory)
    except (Exception, SystemExit) as error:
        # Most errors of a build are a SystemExit, after which a pool would wait for its worker for ever.
        raise RuntimeError(f"{member} cannot be built: {error}") from error


def main(directory: str, *members: str) -> None:
    # The launcher compiles the record loop itself: once for all members, and again after an edit.
    os.environ["TINYKRAFT_COMPILED"] = "0"
    # A build leaves state in its process, so each one gets a new process.
    with multiprocessing.get_context("fork").Pool(min(len(members), os.cpu_count() or 1), maxtasksperchild=1) as pool:
        pool.map(partial(build, os.path.abspath(directory)), members, chunksize=1)


if __name__ == "__main__":
    main(*sys.argv[1:])
