"""A supervisor over small children, as a process of its own: `python fake_board.py DATA PORT_BASE NAME=BEHAVIOUR…`.

A child listens on a port of its own, notes its process id in DATA/NAME.pids, and behaves: `good`; `dies` always, before it
listens; `refuses` a setting; `stubborn` ignores SIGTERM; `once` dies once, after it was ready. A `worker` is
deadlocking_worker.py, which is probed for liveness several times a second. There are no keys, no migrations and no topics.
A drill is fake_drill.py. The variable FAKE_BOARD_BACKOFF_SECONDS replaces the delay before the first restart of a child.
"""

import os
import sys
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.errors import CliError
from board_cli.running.processes import liveness, restart_schedule
from board_cli.running.startup import feature_levels, prepare, stores
from board_cli.supervisor import supervisor
from tinykraft.testing.ports import free_ports

CHILD = """
import os, signal, socket, sys, time
from pathlib import Path
behaviour, port, pids = sys.argv[1], int(sys.argv[2]), Path(sys.argv[3])
with pids.open("a") as file:
    file.write(f"{os.getpid()}\\n")
print("child starts", flush=True)
if behaviour == "dies":
    sys.exit("no reason to live")
if behaviour == "refuses":
    sys.exit(2)
if behaviour == "stubborn":
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
server = socket.create_server(("127.0.0.1", port))
if behaviour == "once" and len(pids.read_text().splitlines()) == 1:
    server.accept()
    time.sleep(0.5)
    os.kill(os.getpid(), signal.SIGKILL)
while True:
    server.accept()[0].close()
"""


class FakeLayout(Layout):
    """The children that the command line names, the first of them one stage before the rest."""

    def processes(self) -> list[ProcessSpec]:
        specs = []
        for number, argument in enumerate(sys.argv[3:]):
            name, behaviour = argument.split("=")
            port = free_ports(1)[0]
            command = (sys.executable, "-c", CHILD, behaviour, str(port), str(self.data / f"{name}.pids"))
            if behaviour == "worker":
                command = (sys.executable, str(Path(__file__).with_name("deadlocking_worker.py")), *command[-2:])
            liveness_port = port if behaviour == "worker" else None
            specs.append(ProcessSpec(name, command, self.data, {}, min(number, 1), port, liveness_port=liveness_port))
        return specs

    def ports(self) -> dict[int, str]:
        return {self.port_numbers.control_port: "the control port"}

    def drill(self, name: str, replicas: int, lock_descriptor: int) -> ProcessSpec:
        program = Path(__file__).with_name("fake_drill.py")
        command = (sys.executable, str(program), str(self.data), str(lock_descriptor))
        return ProcessSpec("drill", command, self.data, dict(os.environ), 0, 0, descriptors=(lock_descriptor,))


def main() -> int:
    stores.make_keys = lambda *arguments: None
    stores.migrate = lambda *arguments: None
    stores.log_problem = lambda *arguments: None
    prepare.create_topics = lambda *arguments, **options: None
    prepare.spread_leaders = lambda *arguments: None
    feature_levels.raise_levels = lambda *arguments: None
    prepare.check_cluster = lambda layout: (layout.data / prepare.CLUSTER_FILE).touch()
    if any(argument.endswith("=worker") for argument in sys.argv):
        liveness.PERIOD_SECONDS = supervisor.IDLE_SECONDS = 0.1
        liveness.FAILURE_THRESHOLD = 20
    if seconds := os.environ.get("FAKE_BOARD_BACKOFF_SECONDS"):
        restart_schedule.BACKOFF_FIRST_SECONDS = float(seconds)
    try:
        supervisor.Supervisor(FakeLayout(Path(sys.argv[1]), int(sys.argv[2])), say=lambda text: print(text, flush=True)).run(
            on_ready=lambda: print("ready", flush=True)
        )
    except CliError as error:
        print(f"error: {error}", flush=True)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
