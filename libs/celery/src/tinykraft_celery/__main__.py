"""Runs the command `tinykraft-celery` as `python -m tinykraft_celery`."""

import sys

from tinykraft_celery.command import main

sys.exit(main())
