"""The load under which the Kubernetes tests change a release. It runs in the chart's pod for operator commands.

`board load` simulates API users and records each acknowledged write (a "promise") in a ledger, which `board verify` checks.
visitor.py simulates a browser: `browse` posts pictures, and `check` fetches them from every replica.
"""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from kubernetes.release import TIMEOUT_SECONDS, Release

VISITOR = Path(__file__).with_name("visitor.py").read_text()
NO_ERROR = " 0 refused, 0 without an answer, 0 never seen"  # From the report of `board load`.


@contextmanager
def under_load(release: Release, *, readers: int = 0) -> Iterator[list[str]]:
    """Run `board load` and the visitor during the block, and check that nothing is lost. The yielded list gets their output.

    `readers` is the number of the visitor's further threads, which only read.
    """
    # The script prints "begun" once the load has created its ledger file. Closing its stdin stops the visitor, and then the load.
    script = """
        before=$(ls /data/ledger/* 2>/dev/null)
        board load --seconds 3600 --rate 8 & load=$!
        while kill -0 $load && [ "$(ls /data/ledger/* 2>/dev/null)" = "$before" ]; do sleep 1; done
        echo begun; python3 -c "$0" browse "$1"; kill $load; wait
    """
    shell = ["bash", "-c", script, VISITOR, str(readers)]
    command = ["kubectl", *release.options, "exec", "--stdin", *release.pods("commands"), "--", *shell]
    reports: list[str] = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "begun\n"
        try:
            yield reports
        finally:
            reports.append(process.communicate(timeout=TIMEOUT_SECONDS)[0])
            print(*reports)
    assert process.returncode == 0
    assert re.search(r"[1-9]\d* promises in the ledger", reports[0])
    release.verify()
    print(release.inside("python3", "-c", VISITOR, "check"))
