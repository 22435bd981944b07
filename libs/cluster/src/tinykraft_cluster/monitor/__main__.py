"""`python -m tinykraft_cluster.monitor` is the command `tinykraft-monitor`."""

import sys

from tinykraft_cluster.monitor.command import main

if __name__ == "__main__":
    sys.exit(main())
