"""`./board status`: report on processes, consumer lag, consistency checks, the brokers' metrics and the purge.

The exit status is 0 only if the board is healthy. A slow broker is reported, but still counts as healthy. A drill is a failure
experiment, the purge erases deleted data from all files, and `republish` repairs the Kafka log from the databases.
"""

import argparse
import time

import requests

from board_cli.deployment import lock, memory
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import probe
from board_cli.deployment.membership import stored
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.deployment.purge_record import Record
from board_cli.deployment.state import ProcessState, State, require_running
from board_cli.drills import drill_lock
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.broker_metrics import find_problems
from board_cli.running.clients.cluster_health import silent_nodes
from board_cli.running.clients.groups import BrokerSilent, group_positions
from board_cli.running.clients.notes import failed_backup_line
from board_cli.running.processes import newer_shape
from board_cli.running.startup import partitions
from board_cli.services import SERVICES, TOPICS
from board_cli.supervisor import health as process_health
from board_cli.supervisor.health import Condition, Health
from board_cli.terminal import Terminal, plain_table
from board_cli.upkeep import republishing

# A worker compares the log with its database every five seconds, so its warning can outlast a repair by a little more than that.
STALE_WARNING_SECONDS, POLL_SECONDS = 8.0, 0.1


def run(arguments: argparse.Namespace) -> int:
    layout, state = require_running(arguments.data)
    specs = {spec.name: spec for spec in layout.processes()}
    # A broker that was just removed is in the state until it has stopped.
    state.processes = [process for process in state.processes if process.name in specs]
    terminal = Terminal()
    healthy = _show_processes(terminal, state, specs) if deployment().has_supervisor else _show_containers(terminal, layout)
    if state.valkey:
        terminal.say(f"Valkey {state.valkey}")
    if layout.low_memory:
        terminal.say(memory.NOTICE)
    drill = drill_lock.latest(layout)
    if drill is not None and drill.state == "running":
        terminal.say(f"drill: {drill.name}, began {drill.began}, started by {drill.by or 'a shell'}")
    healthy &= _show_log(terminal, layout)
    for service in SERVICES.values():
        if service.jobs:  # Its periodic job compares its read model with its "origins", the services that own the data.
            terminal.say(f"{service.name} and its origins: {_comparison(layout.url(service))}")
    ready_names = [process.name for process in state.processes if process.status == "ready"]
    findings = find_problems({name: url for name in ready_names if (url := specs[name].metrics_url) is not None})
    findings += silent_nodes(layout.bootstrap_servers, needs_quorum=not layout.external_broker)
    for finding in findings:
        terminal.say(finding.text)
    healthy &= not any(finding.is_fault for finding in findings)
    if layout.paths.unfinished_republish_marker.exists():
        terminal.say(f"republish: it has not ended; unless it is still running, run {PROGRAM} republish again")
        healthy = False
    membership = stored(layout.data) or layout.membership  # Under Compose, only a drill stores one.
    if resume_advice := membership.unfinished:
        is_running = lock.holder(layout.paths.drill_lock_file) is not None  # `./board brokers` holds the lock of the drills.
        terminal.say(f"brokers: {'one is being added or removed' if is_running else resume_advice}")
        healthy &= is_running  # A change of the brokers is a fault only if it was interrupted.
    purge_line, is_fault = Record(layout.data).finding()
    if purge_line:
        terminal.say(purge_line)
    healthy &= not is_fault
    if backup_line := failed_backup_line(layout.data):
        terminal.say(backup_line)
        healthy = False
    terminal.say("healthy" if healthy else f"not healthy (phase {state.phase})")
    return 0 if healthy else 1


def _show_processes(terminal: Terminal, state: State, specs: dict[str, ProcessSpec]) -> bool:
    """Print the table of processes, and return whether all are healthy. Long health texts are printed below the table."""
    table = plain_table("process", "pid", "port", "state", "restarts", "health")
    healthy, details = state.phase == "ready", []
    # In low-memory mode, a worker and the jobs keep their rows, with the pid of their service.
    rows = [(process, spec) for process in state.processes for spec in (specs[process.name], *specs[process.name].parts)]
    deadline = time.monotonic() + STALE_WARNING_SECONDS
    for process, spec in rows:
        health = _settled_health(process, spec, deadline)
        healthy &= health.is_healthy
        summary, detail = _describe(health, spec.name)
        if detail is not None:
            details.append(detail)
        name = f"{spec.name} ({spec.kind})" if spec.kind else spec.name
        table.add_row(name, str(process.pid or "-"), str(spec.port), process.status, str(process.restarts), summary)
    terminal.show(table)
    for detail in details:
        terminal.say(detail)
    return healthy


def _settled_health(process: ProcessState, spec: ProcessSpec, deadline: float) -> Health:
    """Probe a process, and repeat that until the deadline while it asks for a repair, which may just have been made."""
    health = process_health.of_process(process, spec)
    while health.condition is Condition.NEEDS_REPAIR and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
        health = process_health.of_process(process, spec)
    return health


def _describe(health: Health, name: str) -> tuple[str, str | None]:
    """Return the text for the row of the process with this name, and its line below the table, if it needs one."""
    match health.condition:
        case Condition.OK | Condition.NO_ANSWER | Condition.DOWN:
            return str(health), None
        case Condition.NOTED:
            return Condition.OK.value, f"{name}: {health.detail}"
        case _:
            service = name.removesuffix(" worker")
            return health.condition.value, f"{service} {newer_shape.with_commands(str(health), name)}"


def _show_containers(terminal: Terminal, layout: Layout) -> bool:
    """Print the services' health, and return whether all are ready and their databases agree with the log."""
    urls = {name: url for name, url in layout.urls().items() if name not in layout.services_off}
    healths = {name: process_health.at_url(f"{url}/readyz") for name, url in urls.items()}
    for name in SERVICES:
        terminal.say(f"{name}: {healths.get(name, 'off')}")
    faults = [fault for service in republishing.publishers() if (fault := republishing.fault(layout, service))]
    for line in faults or ["the log and the databases agree"]:
        terminal.say(line)
    if mail_problem := _mail_problem(layout):
        terminal.say(mail_problem)
    return not faults and not mail_problem and all(health.condition is Condition.OK for health in healths.values())


def _mail_problem(layout: Layout) -> str | None:
    """Return why mail cannot be sent, or None. This reads web's database, because the container cannot reach its worker."""
    try:
        problem = republishing.follow(layout, SERVICES["web"], ("mail_status",))["problem"]
    except CliError as error:
        return str(error)
    return f"web {Health(Condition.MAIL_WAITS, problem)}" if problem else None


def _comparison(url: str) -> str:
    """Describe the last run of the job that compares a service's read model with the services that own the data."""
    try:
        response = probe(f"{url}/v1/comparison", process_health.PROBE_TIMEOUT_SECONDS)
        if response.status_code == requests.codes.not_found:
            return "not compared yet"
        response.raise_for_status()
        report = response.json()
    except (requests.RequestException, ValueError) as error:
        return f"no answer ({type(error).__name__})"
    text = f"compared {report['compared']} articles at {report['began']}, repaired {report['repaired']}"
    if report["problem"]:
        return f"{text}, ended early: {report['problem']}"
    return text if report["complete"] else f"{text}, the next run continues"


def _show_log(terminal: Terminal, layout: Layout) -> bool:
    """Show the groups' lag, and check the history topic, which records when partitions were added. Return False on a fault."""
    try:
        positions = group_positions(layout.bootstrap_servers)
    except BrokerSilent as silent:
        terminal.say(f"groups: {silent}")
        return False
    total_lag = sum(position.lag or 0 for position in positions if position.group not in layout.services_off)
    terminal.say(f"groups: total lag {total_lag}")
    # The history topic exists only if the board's topics have grown beyond the default number of partitions.
    needs_history = any(position.topic in TOPICS and position.partition >= partitions.DEFAULT for position in positions)
    if needs_history and (problem := partitions.problem(layout.bootstrap_servers)):
        terminal.say(f"partitions: {problem}")
        return False
    return True
