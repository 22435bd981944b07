"""Builds the editable wheels (PEP 660) of the members for `./board`: editable_wheels.py DIRECTORY MEMBER...

`pip install -e` builds the same wheels, but one after the other, and starts Python and imports setuptools three times for each.
That takes about half of the first `./board up`. Here setuptools is imported once, and the builds run on all cores.
"""

import multiprocessing
import os
import sys
from functools import partial

from setuptools import build_meta


def build(directory: str, member: str) -> None:
    os.chdir(member)
    try:
        build_meta.build_editable(directory)
    except (Exception, SystemExit) as error:
        # setuptools reports most errors by SystemExit, after which a pool would wait for its worker for ever.
        raise RuntimeError(f"{member} cannot be built: {error}") from error


def main(directory: str, *members: str) -> None:
    # A build leaves state in its process, so each one gets a new process.
    with multiprocessing.get_context("fork").Pool(min(len(members), os.cpu_count() or 1), maxtasksperchild=1) as pool:
        pool.map(partial(build, os.path.abspath(directory)), members, chunksize=1)


if __name__ == "__main__":
    main(*sys.argv[1:])
