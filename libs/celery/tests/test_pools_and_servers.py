"""Tests the Celery transport under the real gevent, eventlet and uWSGI, which are installed only for these tests.

The tasks (deployed_app.py) log events such as "began" and "ended", which `wait_for` and `names` read. `work(name, seconds, gate)`
runs until `project.open(gate)`, `flaky` retries once, `fan_out` sends a `work` task for each name, and `block` waits in a C call
until its named pipe is opened.
"""

import json
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest
from repeats import soak_after
from tinykraft.testing import Cluster, Security
from tinykraft.testing.ports import free_ports
from waiting import wait_until
from wheels import install_into

pytestmark = pytest.mark.full


@pytest.fixture
def bootstrap(ours):
    """Use only our own broker, tinykraft. These tests are about the client, so Apache Kafka would add nothing."""
    return ours.bootstrap_servers


@pytest.fixture(scope="session")
def packages(tmp_path_factory):
    return install_into(tmp_path_factory.mktemp("pools") / "packages", "eventlet", "gevent", "pyuwsgi")


@pytest.fixture
def start(project, packages):
    """Starts `python ARGUMENTS...` with deployed_app.py. Its output is in the file `output`."""
    started = []

    def start(*arguments, **variables):
        environment = os.environ | {
            "PYTHONPATH": f"{Path(__file__).parent}{os.pathsep}{packages}",
            "SAMPLE_URL": project.url,
            "SAMPLE_SETTINGS": json.dumps({"worker_prefetch_multiplier": 1}),
            "SAMPLE_DIRECTORY": str(project.directory),
            **variables,
        }
        with (project.directory / "output").open("a") as log:
            command = [sys.executable, *arguments]
            started.append(subprocess.Popen(command, env=environment, stdout=log, stderr=log, start_new_session=True))
        return started[-1]

    yield start
    project.kill(*started)
    print((project.directory / "output").read_text())


def start_worker(start, pool, *arguments, **variables):
    return start("-m", "celery", "-A", "deployed_app", "-q", "worker", "--pool", pool, *arguments, **variables)


@pytest.mark.parametrize("pool", ["gevent", "eventlet"])
def test_green_pool_runs_tasks_concurrently_obeys_remote_control_and_shuts_down_gracefully(project, start, pool):
    project.app.control.revoke("revoked")
    project.send("work", "revoked", task_id="revoked")
    worker = start_worker(start, pool, "--concurrency=20", "--task-events")
    for number in range(10):
        project.send("work", number, 0, "gate")
    project.wait_for("began", 10)
    project.send("flaky", "flaky", 1.5)
    assert project.send("add", 2, 3, ignore_result=False).get(timeout=120) == 5
    wait_until(lambda: project.app.control.ping(limit=1, timeout=5), "the worker to answer")
    project.wait_for("ended", 1)

    worker.terminate()
    project.wait_for("stopping", 1)
    project.open("gate")
    assert worker.wait(120) == 0
    assert Counter(project.names("ended")) == Counter(["flaky", *range(10)])
    project.wait_for_counts()
    assert "Traceback" not in (project.directory / "output").read_text()


@pytest.mark.soak
@pytest.mark.parametrize("pool", ["gevent", "eventlet"])
def test_a_green_pool_works_through_a_backlog_over_tls(make_project, overrides, start, pool):
    with Cluster(1, overrides=overrides, security=Security("SASL_SSL", "SCRAM-SHA-512")) as brokers:
        project = make_project("", client_file=brokers.client().properties_file)
        project.send("fan_out", list(range(1000)))
        worker = start_worker(start, pool, "--concurrency=100", "--task-events", SAMPLE_URL=project.url)
        project.wait_for("ended", 1000)
        project.wait_for_counts()
        worker.terminate()
        assert worker.wait(120) == 0
    assert sorted(project.names("ended")) == list(range(1000))
    assert "Traceback" not in (project.directory / "output").read_text()


def test_under_gevent_the_lock_of_a_task_that_blocks_in_c_is_renewed(project, start):
    project.set_group(share_record_lock_duration_ms=6000)
    fifo = project.directory / "fifo"
    os.mkfifo(fifo)
    project.send("block", "blocks", str(fifo))
    start_worker(start, "gevent", "--concurrency=2")
    project.wait_for("began", 1)
    assert project.consume().drain(8) == []  # The task is not redelivered, although its lock lasts only 6 s.
    fifo.open("w").close()
    project.wait_for_counts()
    assert project.names("began") == project.names("ended") == ["blocks"]


# Starts four of the transport's background threads (`Loop`), and prints the number of threads that are left at exit.
EXITS_WITH_BUSY_THREADS = """
from gevent import monkey; monkey.patch_all()
import atexit, sys, time
atexit.register(lambda: print(len(sys._current_frames())))
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.loop import Loop
from tinykraft_celery.options import Options
cluster, steps = Cluster(Options.parse(sys.argv[1])), []
for seconds in (0.003, 0.003, 0.003, 500):
    Loop("busy", cluster, lambda seconds=seconds: steps.append(seconds) or time.sleep(seconds) or 0.002).start()
while 500 not in steps:
    time.sleep(0.01)
"""


def test_under_gevent_no_background_thread_is_left_when_the_interpreter_exits(project, start):
    """A thread that wakes up during the exit can crash the process."""
    assert start("-c", EXITS_WITH_BUSY_THREADS, project.url).wait(120) == 0
    assert (project.directory / "output").read_text() == "1\n"


def connections_to(bootstrap, process):
    """The inodes of the TCP sockets that a process has open to the broker."""
    port, opened = f":{int(bootstrap.rpartition(':')[2]):04X}", set()
    for descriptor in Path(f"/proc/{process}/fd").iterdir():
        with suppress(FileNotFoundError):
            opened.add(os.readlink(descriptor))
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    # Column 2 is the remote address, and 9 the inode.
    return {row[9] for row in rows if row[2].endswith(port) and f"socket:[{row[9]}]" in opened}


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.parametrize("hook", soak_after(1, ["before the send", "after the send"]))
def test_uwsgi_processes_share_no_connection_after_the_master_has_sent_a_task(project, start, bootstrap, hook):
    """A fork hook that the application sets after its first send replaces the transport's.

    The master sends the task "loading" at import. A request /?N sends two tasks, and responds with its pid and N + 1.
    """
    project.start_worker("--pool=solo")
    address = f"127.0.0.1:{free_ports(1)[0]}"
    options = ("--master", "--processes=4", "--need-app", f"--http-socket={address}", "--module=deployed_app")
    master = start("-c", "import pyuwsgi; pyuwsgi.run()", *options, SAMPLE_FORK_HOOK=hook)
    workers = [entry.name for entry in project.wait_for("forked", 4)]
    masters = connections_to(bootstrap, master.pid)
    assert masters
    if hook == "before the send":
        assert [connections_to(bootstrap, worker) for worker in workers] == [set()] * 4

    def ask(number):
        with build_opener(ProxyHandler({})).open(f"http://{address}/?{number}", timeout=120) as response:
            process, result = map(int, response.read().split())
        assert result == number + 1
        return process

    assert connections_to(bootstrap, ask(0)).isdisjoint(masters)
    with ThreadPoolExecutor(8) as threads:
        processes = set(threads.map(ask, range(1, 40)))
    connections = [connections_to(bootstrap, process) for process in (master.pid, *processes)]
    assert set(Counter(inode for inodes in connections for inode in inodes).values()) == {1}
    project.wait_for_counts()
    assert Counter(project.names("ended")) == Counter(["loading", *range(40)])
