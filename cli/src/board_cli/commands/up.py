"""`./board up`: run the supervisor in the foreground, or with `--detach` start it in the background and wait until it is ready.

BOARD_BOOTSTRAP_SERVERS names an external cluster, such as Apache Kafka; the board then starts no brokers. BOARD_KAFKA_CONFIG
names a properties file for all Kafka clients, which may contain that address too. The supervisor is the process that starts and
restarts the brokers, Valkey and the services.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

from board_cli.deployment import address, broker_count, kafka_clients, lock, memory, privacy, uploads_record
from board_cli.deployment.board_config import KAFKA_CONFIG, VALKEY_MAXMEMORY
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import HOST
from board_cli.deployment.secret_paths import ADMIN, VALKEY_PASSWORD_FILE
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.accounts_service import setup_link
from board_cli.running.processes import sources
from board_cli.running.startup.preconditions import check_brokers, check_data_directory
from board_cli.securing import secure_setting
from board_cli.services import IN_CHECKOUT, SERVICES
from board_cli.supervisor.supervisor import Supervisor, already_running
from board_cli.terminal import Terminal, plain_table
from board_cli.upkeep import uploads
from board_cli.waiting import StallTimeout

EXTERNAL_BROKER = "BOARD_BOOTSTRAP_SERVERS"
MAXMEMORY = "BOARD_VALKEY_MAXMEMORY"
# Every step of the supervisor has a limit of its own, and prints lines meanwhile. This limits the silence of one that hangs.
DETACH_TIMEOUT_SECONDS = 600.0
# The first start after a restore publishes all data to Kafka again, which can take hours on a large board.
REPUBLISH_TIMEOUT_SECONDS = 12 * 3600.0
POLL_SECONDS = 0.1
END_TIMEOUT_SECONDS = 15.0
SAVE_POLL_SECONDS = 0.5
TRACEBACK_LINE = re.compile(r'File ".+", line \d+')


@privacy.private_umask()
def run(arguments: argparse.Namespace) -> int:
    if not SERVICES:
        raise CliError("no service is installed; install the whole board: pip install PATH/OF/THE/CHECKOUT")
    servers, config = _cluster()
    public_url = address.chosen(arguments.data, arguments.port_base)
    layout = Layout(arguments.data, arguments.port_base, servers, public_url=public_url, kafka_config=config)
    layout = replace(layout, valkey_maxmemory=valkey_maxmemory())
    # TLS and passwords: --secure or BOARD_SECURE decides, else the stored choice, else they are on for a public board.
    requested = secure_setting.wished(arguments.secure)  # None if neither the option nor the variable is given.
    key_directory = layout.paths.public_key_file.parent
    is_secure = secure_setting.decide(key_directory, requested, is_public=bool(layout.public_url))
    layout = replace(layout, secure=is_secure, low_memory=memory.is_low(arguments.low_memory))
    terminal = Terminal()
    layout = replace(layout, brokers=broker_count.choose(layout, arguments.brokers, terminal.say))
    reloads = arguments.reload
    if reloads:
        _prepare_reloading(layout)
    if arguments.detach:
        return _detach(layout, terminal, requested, reloads=reloads)
    if ignored := [name for name in ("DATABASE_URL", "VALKEY_URL") if os.environ.get(name)]:
        terminal.say(f"board: ignoring {' and '.join(ignored)}: only a service that you start yourself reads that")
    if warning := address.warning_if_forgotten(layout.data, public_url):
        terminal.say(f"board: {warning}")
    if uploads_record.bucket_of_shell():
        check_data_directory(layout)  # `prepare_start` records the S3 bucket of BOARD_UPLOADS in that directory.
    uploads.prepare_start(layout, warn=lambda text: terminal.say(f"board: {text}"))
    supervisor = Supervisor(layout, say=lambda text: terminal.say(f"board: {text}"), reloads=reloads)

    def on_ready() -> None:
        if reloads:
            terminal.say(f"board: saved files are reloaded, and debug pages are on; {PROGRAM} logs -f shows the logs")
        _announce(terminal, layout, offers_link=not arguments.without_link, warnings=supervisor.log_warnings)

    began_ns = time.time_ns()
    try:
        supervisor.run(on_ready)
    except CliError as error:
        is_in_foreground = not arguments.without_link
        if reloads and is_in_foreground and TRACEBACK_LINE.search(str(error)):
            terminal.say(f"board: {error}\nboard: mend the error, and save; Ctrl-C ends the wait")
            _start_again_after_save(began_ns)
        raise
    return 0


def _prepare_reloading(layout: Layout) -> None:
    from board_cli.deployment import debugging  # noqa: PLC0415 - an ordinary supervisor need not load SQLite

    if not IN_CHECKOUT:
        raise CliError("--reload needs a checkout, and this is an installed board; git clone the repository, and use its ./board")
    debugging.turn_on(layout, "--reload")


def _start_again_after_save(since_ns: int) -> NoReturn:
    """Wait until a source file has changed, and replace this process with the same command."""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # The supervisor's handlers only set a flag.
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    directories = {path for service in SERVICES.values() for path in sources.source_directories(service.directory)}
    known = {path: version for path, version in sources.versions(directories).items() if version < since_ns}
    while sources.versions(directories) == known:
        time.sleep(SAVE_POLL_SECONDS)
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])


def _cluster() -> tuple[str, str]:
    """Return the address of external brokers and the path of the client properties; each may be empty.

    Raises CliError if the variables or the file are invalid, or if the file has security settings and no brokers are named.
    """
    if not (path := os.environ.get(KAFKA_CONFIG, "").strip()):
        return external_broker(), ""
    file = kafka_clients.read(path)
    if servers := external_broker():
        return servers, file.path
    if EXTERNAL_BROKER in os.environ:  # Set but empty: use own brokers, whatever cluster the file names.
        return "", ("" if file.is_secured else file.path)  # Another cluster's security settings do not fit own brokers.
    if file.is_secured and not file.bootstrap_servers:
        raise CliError(
            f"{KAFKA_CONFIG} has the security settings of a cluster, but nothing names its brokers; set {EXTERNAL_BROKER}, or "
            f"bootstrap.servers in {file.path}. For brokers of the board's own, unset it and use {PROGRAM} up --secure"
        )
    return _checked(f"bootstrap.servers of {file.path}", file.bootstrap_servers), file.path


def external_broker() -> str:
    """The value of BOARD_BOOTSTRAP_SERVERS. Raises CliError if it is not host:port."""
    return _checked(EXTERNAL_BROKER, os.environ.get(EXTERNAL_BROKER, "").strip())


def _checked(name: str, value: str) -> str:
    if value and not all(re.fullmatch(r"[^\s@]+:\d{1,5}", address) for address in value.split(",")):
        safe_value = value.rpartition("@")[2]  # The part before the @ may be a password.
        raise CliError(f"{name}={safe_value!r} is not allowed: host:port, several with commas between, and no quotes")
    return value


def valkey_maxmemory() -> str:
    """The value of BOARD_VALKEY_MAXMEMORY. Raises CliError if it is not a size."""
    value = os.environ.get(MAXMEMORY, "").strip() or VALKEY_MAXMEMORY
    if not re.fullmatch(r"[1-9]\d{0,5}[mg]b", value):
        raise CliError(f"{MAXMEMORY}={value!r} is not allowed: a size such as 512mb or 2gb")
    return value


def _announce(terminal: Terminal, layout: Layout, *, offers_link: bool, warnings: Sequence[str] = ()) -> None:
    table = plain_table("service", "address", "")
    for service in SERVICES.values():
        table.add_row(service.name, layout.url(service), service.description)
    brokers = [spec for spec in layout.processes() if spec.name in map(layout.broker_name, layout.broker_ids)]
    for spec in brokers:
        metrics = f"; metrics at {spec.metrics_url}" if spec.metrics_url is not None else ""
        table.add_row(spec.name, f"{HOST}:{spec.port}", f"any Kafka client or tool{metrics}")
    if not brokers:
        table.add_row("broker", layout.bootstrap_servers, "any Kafka client or tool")
    table.add_row("valkey", f"{HOST}:{layout.port_numbers.valkey_port}", "any Redis client")
    terminal.show(table)
    board_url = layout.public_url or layout.url(SERVICES["web"])
    terminal.say(f"the REST API of all services is at {board_url}/v1; try it at {board_url}/api")
    terminal.say(f"data {layout.data}   logs {layout.paths.log_directory}")
    if layout.low_memory:
        terminal.say(memory.NOTICE)
    if layout.membership.unfinished:
        terminal.say(layout.membership.unfinished)
    if layout.has_secured_brokers:
        terminal.say(f"secured: Kafka's tools need --command-config {layout.client_file()}")
    if layout.secure:
        terminal.say(f"Valkey's password is in {layout.secrets.of(ADMIN) / VALKEY_PASSWORD_FILE}")
    elif layout.public_url and not layout.external_broker:
        terminal.say(f"every program on this machine can read and change the events; {PROGRAM} up --secure ends that")
    for line in address.announcement(layout.public_url) if layout.public_url else []:
        terminal.say(line)
    if offers_link:
        _offer_setup_link(terminal, layout)
    for warning in warnings:
        terminal.say(f"warning: {warning}")
    terminal.say("ready")


def _offer_setup_link(terminal: Terminal, layout: Layout) -> None:
    """Print the link for the first staff account, if the board is public and has no staff. A failure is only a warning."""
    if not layout.public_url:
        return
    try:
        link = setup_link(layout)
    except CliError as error:
        terminal.say(f"warning: no link for the first staff account was made: {error}; try {PROGRAM} setup-link")
        return
    output = os.fstat(1)
    if link and os.environ.get("JOURNAL_STREAM") == f"{output.st_dev}:{output.st_ino}":  # See systemd.exec(5).
        terminal.say(f"there is no staff yet; {PROGRAM} setup-link prints a secret link, which is kept out of this journal")
    elif link:
        terminal.say("to create the first staff account, open this link; it works once, for 24 hours, so keep it secret:")
        terminal.say(f"    {link}")


def _detach(layout: Layout, terminal: Terminal, requested: bool | None = None, *, reloads: bool = False) -> int:
    """Start the supervisor in a session of its own and show its output until it is ready or has ended."""
    check_data_directory(layout)
    check_brokers(layout)
    pid = lock.holder(layout.paths.lock_file)
    if pid is not None:
        raise already_running(layout, pid)
    log_path = layout.paths.log_directory / "supervisor.log"
    # --without-link keeps the secret setup link out of the supervisor's log; this process prints the link instead.
    command = [sys.executable, "-P", "-m", "board_cli", "up", "--without-link", "--data", str(layout.data)]
    command += ["--low-memory" if layout.low_memory else "--no-low-memory"]
    command += ["--port-base", str(layout.port_base), "--brokers", str(layout.brokers)]
    command += [] if requested is None else ["--secure" if requested else "--no-secure"]
    if reloads:
        command.append("--reload")
    log_path.write_bytes(b"")
    with log_path.open("ab") as log:  # Append mode, because rotations and `./board purge` truncate the file.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    try:
        status = _follow(process, log_path, terminal)
    except BaseException:
        process.terminate()  # also after Ctrl-C: nothing half-started is left
        process.wait(END_TIMEOUT_SECONDS)
        raise
    if status == 0:
        _offer_setup_link(terminal, layout)
    return status


def _follow(process: "subprocess.Popen[bytes]", log_path: Path, terminal: Terminal) -> int:
    """Print the supervisor's log. Return 0 at the line "ready", or the exit status if it ends before that."""
    timeout = StallTimeout(DETACH_TIMEOUT_SECONDS, REPUBLISH_TIMEOUT_SECONDS)
    with log_path.open(encoding="utf-8", errors="replace") as log:
        for _ in timeout.attempts(POLL_SECONDS):
            has_ended = process.poll() is not None  # Checked before reading, so that its last lines are not missed.
            for line in log.read().splitlines():
                terminal.say(line)
                if line == "ready":
                    return 0
                timeout.restart()
            if has_ended:
                return process.returncode or 1
    raise CliError(f"the start of the board has made no progress for {DETACH_TIMEOUT_SECONDS:.0f} s; see {log_path}")
