"""The entry point of `board`: parses the arguments, and runs the command's module in `board_cli.commands`.

Commands are imported on demand, and this module needs no third-party package, so `./board --help` works before installation.
"""

import argparse
import contextlib
import difflib
import importlib
import os
import shlex
import shutil
import sys
import textwrap
from collections.abc import Callable
from pathlib import Path
from typing import Any

from board_lessons.drills import DRILLS
from board_lessons.text import LANGUAGES
from tinykraft_cluster.monitor.options import add_cluster_options, add_groups_options
from tinykraft_wire.client.process_exit import guard_against_crash_at_exit
from tinykraft_wire.macos import raise_open_files_limit

from board_cli import __version__, hints
from board_cli.deployment.current import deployment
from board_cli.deployment.membership import BROKERS
from board_cli.deployment.ports import BROKER_PORT_OFFSET, PORT_BASE, PORT_BASE_MAX, PORT_BASE_MIN, VALKEY_PORT_OFFSET
from board_cli.errors import CliError
from board_cli.installation import PROGRAM, default_data, tinykraft
from board_cli.services import IN_CHECKOUT, ROOT, SERVICES, BadManifest

DEFAULT_DATA = default_data()
CONSOLE_PORT = 8900
SEED_POSTS_MAX = 200_000  # The largest board that `./board bench size` has measured.
LOAD_SECONDS_DEFAULT, LOAD_RATE_DEFAULT = 30.0, 50.0
VERIFY_TIMEOUT_SECONDS_DEFAULT = 60.0
PORT_BASE_HELP = (
    f"moves all ports (default {PORT_BASE}): services from N on, Valkey N+{VALKEY_PORT_OFFSET}, "
    f"brokers N+{BROKER_PORT_OFFSET} and up"
)

SYNONYMS = {"start": "up", "shell": "manage", "topics": "broker topics"}  # Likely guesses that no similar spelling would correct.
EDITING_COMMANDS = ("new-service", "makemigrations", "compose")  # These write into a checkout, and need no board.
# These work despite a mistake in a service's pyproject.toml, so that a running board can still be inspected and stopped.
TOLERANT_COMMANDS = ("down", "status", "logs", "stop")
# How they run with only Docker. `python3 -m` imports from the working directory first, so the container runs the checkout's code.
WITH_CHECKOUT = 'docker compose run --rm -u "$(id -u):$(id -g)" -v "$PWD:/checkout" -w /checkout/cli/src board'
# The sections of `--help`, the everyday commands first.
COMMAND_GROUPS = {
    "run": ("up", "down", "status", "seed", "logs", "restart", "stop", "reset"),
    "members": ("setup-link", "signup", "invite", "staff", "suspend", "reset-link", "delete-account", "token"),
    "data": ("backup", "restore", "import", "export", "purge", "move-uploads", "verify", "republish", "jobs"),
    "Kafka": ("brokers", "console", "groups", "metrics", "broker"),
    "experiments": ("drill", "load"),
    "development": (
        *("dev", "manage", "run", "test", "check", "simulate", "bench", "docs", "pictures", "page", "release"),
        *EDITING_COMMANDS,
    ),
}


def port_base(text: str) -> int:
    """argparse type: the port from which all of the board's ports are counted. They must all be valid port numbers."""
    try:
        value = int(text)
    except ValueError:
        value = -1
    if not PORT_BASE_MIN <= value <= PORT_BASE_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number from {PORT_BASE_MIN} to {PORT_BASE_MAX} is")
    return value


def _port(text: str) -> int:
    """argparse type: a port to listen on."""
    if not (text.isascii() and text.isdigit() and int(text) < 2**16):
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number from 0 to 65535 is")
    return int(text)


def directory(text: str) -> Path:
    """argparse type: a path. An empty one is rejected, because it would silently mean the current directory."""
    if not text:
        raise argparse.ArgumentTypeError("it is empty; the name of a directory is needed")
    return Path(text)


def path_or_stream(text: str) -> Path | None:
    """argparse type: like `file_or_stream`, but it may be a directory, which shells complete with a slash."""
    return file_or_stream(f"{text}." if text.endswith("/") else text)


def file_or_stream(text: str) -> Path | None:
    """argparse type: an absolute path; None for `-`."""
    if not text:
        raise argparse.ArgumentTypeError("it is empty; the name of a file is needed, or -")
    if text.endswith("/"):
        raise argparse.ArgumentTypeError(f"{text} is a directory; the name of a file is needed, such as {text}board.zip")
    return None if text == "-" else Path(os.path.expanduser(text)).absolute()


def positive(text: str) -> float:
    """argparse type: a number above zero."""
    try:
        value = float(text)
    except ValueError:
        value = 0.0
    if not 0 < value < float("inf"):
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a number above 0 is")
    return value


def bytes_per_second(text: str) -> int:
    """argparse type: a whole number above zero."""
    if not (text.isascii() and text.isdigit() and 0 < int(text) < 2**63):
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number of bytes above 0 is, such as 10000000")
    return int(text)


def post_count(text: str) -> int:
    """argparse type: how many posts `seed` adds."""
    try:
        value = int(text)
    except ValueError:
        value = 0
    if not 1 <= value <= SEED_POSTS_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number from 1 to {SEED_POSTS_MAX} is")
    return value


def line_count(text: str) -> int:
    """argparse type: a whole number from zero on."""
    if not (text.isascii() and text.isdigit() and int(text) < 2**31):
        raise argparse.ArgumentTypeError(f"{text!r} is not allowed; a whole number of lines is, such as 100")
    return int(text)


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        PROGRAM, "%(prog)s [-h] [--version] COMMAND ...", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--version", action="version", version=__version__)
    # argparse cannot group subcommands, so its own list is hidden and the description has them.
    commands = parser.add_subparsers(prog=PROGRAM, dest="command", required=True, metavar="COMMAND", help=argparse.SUPPRESS)
    summaries = {"broker": f"The broker's own command line ({PROGRAM} broker --help)."}

    def add(name: str, help_text: str, *, data: bool = True) -> argparse.ArgumentParser:
        command, summaries[name] = commands.add_parser(name, description=help_text), help_text
        if data:
            command.add_argument(
                "--data", type=directory, default=DEFAULT_DATA, metavar="DIR", help="where the data is (default: %(default)s)"
            )
        return command

    _add_up_command(add)
    add("down", "End the board that runs on the data directory.")
    reset = add("reset", "Delete the data of a learner's stopped board, to begin with an empty one; a club's is refused.")
    reset.add_argument("--yes", action="store_true", help="do not ask first")
    add("status", "Show every process; exit status 0 only when everything is healthy.")
    groups = add(
        "groups",
        "Show per group, topic and partition: committed offset, log end offset, lag in records and in seconds, member, host.",
    )
    add_groups_options(groups)
    add_cluster_options(groups, is_required=False)
    _add_console_command(add)
    add("metrics", "Print a configuration for Prometheus with the metrics address of every process.")
    add("jobs", "Run the periodic jobs now: compare the projections with the owning services, and repair what differs.")
    _add_process_commands(add)
    _add_brokers_command(add)
    _add_account_commands(add)
    _add_sample_and_verify_commands(add)
    _add_upkeep_commands(add)
    _add_drill_command(add)
    needs = "" if IN_CHECKOUT else " Needs a checkout."
    _add_editing_commands(add, needs)
    check = add("check", f"Lint, types, layers: of everything, or much faster of one service.{needs}", data=False)
    check.add_argument("service", nargs="?", choices=SERVICES, metavar="SERVICE", help="such as article")
    for name, help_text in (
        ("test", f"Run the tests; {PROGRAM} test --help shows the suites."),
        ("simulate", f"Run simulated clusters under faults, seed after seed; {PROGRAM} simulate --help shows the options."),
        ("bench", "Compare the broker with Apache Kafka, or measure `pages` or `all`; --help shows the options."),
        ("pictures", "Take a picture of every page of the running board."),
        ("docs", "Serve the manual as a site on this machine; --build writes it to dist/docs."),
        ("page", "Build the page that has three brokers in it: no server, no installation; --open shows it."),
        ("release", "Set the version, store what later releases are tested against, commit, and create the tag."),
    ):
        commands.add_parser(name, description=help_text, add_help=False)
        summaries[name] = help_text + needs
    commands.add_parser("broker")
    parser.description = _describe_commands(summaries)
    return parser


def _describe_commands(summaries: dict[str, str]) -> str:
    width = max(shutil.get_terminal_size().columns - 2, 40)
    lines = textwrap.wrap("Runs a message board of Django services on its own Kafka brokers.", width)
    for title, names in COMMAND_GROUPS.items():
        lines += ["", f"{title}:"]
        for name in names:
            lines += textwrap.wrap(f"  {name:<16}{summaries[name]}", width, subsequent_indent=" " * 18, break_on_hyphens=False)
    return "\n".join(lines)


def _add_console_command(add: Callable[..., argparse.ArgumentParser]) -> None:
    console = add("console", "Serve the console for any Kafka cluster, without a board; it only reads.", data=False)
    add_cluster_options(console, is_required=True)
    console.add_argument("--port", type=_port, default=CONSOLE_PORT, metavar="N", help="default: %(default)s; 0 takes a free one")


def _add_up_command(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    up = add("up", "Start the brokers, Valkey and all services; Ctrl-C ends all of them.")
    up.add_argument("--detach", action="store_true", help=f"return when everything is ready; end it with {PROGRAM} down")
    up.add_argument("--reload", action="store_true", help="restart a service when its code is saved, and show debug pages")
    up.add_argument("--without-link", action="store_true", help=argparse.SUPPRESS)  # for the supervisor of --detach
    up.add_argument("--port-base", type=port_base, default=PORT_BASE, metavar="N", help=PORT_BASE_HELP)
    brokers_help = f"brokers to begin with (default {BROKERS}; 1 for a low-memory club)"
    up.add_argument("--brokers", type=int, choices=(1, BROKERS), help=brokers_help)
    up.add_argument(
        "--secure",
        action=argparse.BooleanOptionalAction,
        help="TLS, a user for each service, ACLs, and a password for Valkey; remembered (default: on for a public board)",
    )
    up.add_argument(
        "--low-memory",
        action=argparse.BooleanOptionalAction,
        help="run each service as one process, which takes less memory (default: on with less than 1.25 GB of memory)",
    )


def _add_process_commands(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    names_help = "a process, such as popular, popular-worker, popular-jobs, broker-1 or valkey"
    logs = add("logs", "Print the logs of all processes, or of those that are named.")
    logs.add_argument("names", nargs="*", metavar="NAME", help=names_help)
    logs.add_argument("-f", "--follow", action="store_true", help="go on printing new lines until Ctrl-C")
    logs.add_argument("-n", "--tail", type=line_count, metavar="N", help="only the last N entries of each log")
    restart = add("restart", "Restart processes with the present code, and wait until they are ready.")
    restart.add_argument("names", nargs="+", metavar="NAME", help=names_help)
    stop = add("stop", "Stop processes until they are restarted; the rest of the board goes on.")
    stop.add_argument("names", nargs="*", metavar="NAME", help=names_help)
    dev = add("dev", "Run one process of the running board in this terminal, for breakpoint() or a debugger.")
    dev.add_argument("service", metavar="SERVICE", help="such as popular")
    dev.add_argument("part", nargs="?", choices=("server", "worker", "jobs"), default="server", help="default: server")
    manage = add("manage", "Run a service's manage.py with the board's settings: shell, dbshell, showmigrations and so on.")
    manage.add_argument("service", metavar="SERVICE", help="such as article")
    manage.add_argument("words", nargs=argparse.REMAINDER, action=_DjangoArguments, metavar="...", help="Django's arguments")
    run = add("run", "Run a command in a service's directory with the running board's settings: gunicorn, celery and so on.")
    run.add_argument("service", metavar="SERVICE", help="such as article")
    run.add_argument("words", nargs=argparse.REMAINDER, action=_DjangoArguments, metavar="...", help="default: your shell")


class _DjangoArguments(argparse.Action):
    """Takes the rest of the command line, except for `--data`, which Django would read as short for `--database`."""

    def __call__(self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: Any, _: str | None = None) -> None:
        namespace.words = []
        words = iter(values)
        for word in words:
            option, has_value, value = word.partition("=")
            if option != "--data":
                namespace.words.append(word)
                continue
            name = value if has_value else next(words, "")
            if not name:
                parser.error("argument --data: the name of a directory is needed")
            namespace.data = Path(name)


def _add_brokers_command(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    brokers = add("brokers", "List the brokers of the running board, add one, or remove one.")
    brokers.set_defaults(throttle=None)  # Only the actions have that option.
    actions = brokers.add_subparsers(dest="action", metavar="[ACTION]")

    def action(name: str, help_text: str) -> argparse.ArgumentParser:
        made = actions.add_parser(name, help=help_text, description=f"{help_text} After an interruption, run it again.")
        # A default here would replace a --data that stands before the action.
        made.add_argument("--data", type=directory, default=argparse.SUPPRESS, metavar="DIR", help="where the data is")
        made.add_argument("--throttle", type=bytes_per_second, metavar="BYTES", help="copy at most this much per second")
        return made

    adding = action("add", "Start another broker, and move its share of the replicas to it.")
    adding.add_argument("--empty", action="store_true", help="move nothing to it")
    removing = action("remove", "Move a broker's replicas to the others, stop it, and delete its directory.")
    removing.add_argument("id", type=int, metavar="ID", help="which broker")


def _add_account_commands(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    token = add("token", "Print a token for the shell; a person without an account gets one without a password.")
    token.add_argument("name", metavar="NAME", help="whose")
    token.add_argument("--staff", action="store_true", help="make them staff, who may delete posts of others")
    token.add_argument("--existing", action="store_true", help="with --staff: also an account that was signed up with a password")
    staff = add("staff", "Make somebody who has signed up staff: they moderate, and start drills from afar.")
    staff.add_argument("name", metavar="NAME", help="whose")
    change = staff.add_mutually_exclusive_group()
    change.add_argument("--revoke", action="store_true", help="make them an ordinary member again")
    change.add_argument("--remove-second-factor", action="store_true", help="only remove their second factor, for a lost phone")
    change.add_argument("--backups", choices=("allow", "forbid"), help="only choose whether they may download backups")
    suspend = add("suspend", "Suspend an account: its sessions end at once, its tokens within 10 seconds.")
    suspend.add_argument("name", metavar="NAME", help="whose")
    suspend.add_argument("--reason", default="", metavar="TEXT", help="for the person and the public log; needed to suspend")
    length = suspend.add_mutually_exclusive_group()
    length.add_argument("--days", type=int, metavar="N", help="for how long (default: for good)")
    length.add_argument("--lift", action="store_true", help="end the suspension")
    signup = add("signup", "Choose who may sign up. Without a mode: say which it is.")
    signup.add_argument("mode", choices=("open", "invitation", "closed"), nargs="?", help="everybody, with a link, or nobody")
    invite = add("invite", "Print a link with which people can sign up.")
    invite.add_argument("--days", type=int, default=7, metavar="N", help="how long it is valid (default 7)")
    invite.add_argument("--uses", type=int, default=1, metavar="N", help="how many people can use it (default 1)")
    invite.add_argument("--note", default="", metavar="TEXT", help="for the list of invitations at /mod/sign-up")
    invite.add_argument("--staff", action="store_true", help="the person becomes staff; works on a closed board too")
    add("setup-link", "Print the link that creates the first staff account; it works once, for 24 hours.")
    link = add("reset-link", "Print a link with which somebody chooses a new password; it works once, for 24 hours.")
    link.add_argument("name", metavar="NAME", help="whose")
    delete = add("delete-account", "Delete an account with its posts, comments and likes; this cannot be undone.")
    delete.add_argument("name", metavar="NAME", help="whose")
    delete.add_argument("--reason", default="", help="for the public moderation log")
    delete.add_argument("--yes", action="store_true", help="do not ask first in a terminal")


def _add_sample_and_verify_commands(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    seed = add("seed", "Add a sample board: 60 people, 400 posts of the last ten days, in Korean and English.")
    size = seed.add_mutually_exclusive_group()
    size.add_argument("--small", action="store_true", help="30 posts only")
    size.add_argument(
        "--posts", type=post_count, metavar="N", help=f"add N posts, at most {SEED_POSTS_MAX}; all but 400 are older copies"
    )
    load = add("load", "Send mixed reads and writes; print rate, errors and event-to-view delay.")
    load.add_argument("--seconds", type=positive, default=LOAD_SECONDS_DEFAULT, help="how long (default 30)")
    load.add_argument("--rate", type=positive, default=LOAD_RATE_DEFAULT, help="requests per second to aim at (default 50)")
    load.add_argument("--seed", type=int, default=None, help="seed of the random choices")
    load.add_argument("--no-wait", action="store_true", help="measure no delays, so that a stopped read-view slows nothing")
    verify = add("verify", "Compare the projections with the owning services and the load's ledger; exit 1 if they differ.")
    verify.add_argument("--forget-lost-files", action="store_true", help="remove the pictures whose files are missing")
    verify.add_argument(
        "--timeout",
        type=positive,
        default=VERIFY_TIMEOUT_SECONDS_DEFAULT,
        help="seconds to wait for a delayed service, or for a lag that does not fall (default 60)",
    )


def _add_upkeep_commands(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    republish = add("republish", "Repair the log and the projections from the databases, after a store was lost or restored.")
    republish.add_argument(
        "--accept-loss", action="store_true", help="go on without a lost database: delete what only the log has"
    )
    backup = add("backup", "Write the databases, keys and uploads into one ZIP file; people may go on writing.")
    backup.add_argument("file", type=file_or_stream, metavar="FILE", help="a new file, or - for standard output")
    backup.add_argument("--nightly", action="store_true", help=argparse.SUPPRESS)  # Only the supervisor passes it.
    restore = add("restore", "Make a data directory of a backup; it must be new or empty.")
    restore.add_argument("file", type=file_or_stream, metavar="FILE", help="what backup has written, or - for standard input")
    archive = add("import", "Add a mailing list's archive, JSON Lines or a whole export. After an interruption, run it again.")
    archive.add_argument("files", type=path_or_stream, nargs="+", metavar="FILE", help="also gzipped, or - for standard input")
    archive.add_argument("--board", metavar="NAME", help="the board, such as free for /b/free; a whole export needs none")
    archive.add_argument("--dry-run", action="store_true", help="print the report, and write nothing to the board")
    archive.add_argument("--from", dest="source", metavar="NAME", help="which board of an export (default: that of --board)")
    archive.add_argument(
        "--charset", metavar="NAME", help="the charset of mail that names none or a wrong one (default: guessed)"
    )
    export = add("export", "Write the boards, in the format that import reads, and the member list into one ZIP file.")
    export.add_argument("file", type=file_or_stream, metavar="FILE", help="a new file, or - for standard output")
    move = add("move-uploads", "Move the pictures and exports to an S3 bucket, or back. After an interruption, run it again.")
    move.add_argument("to", metavar="TO", help="s3://bucket/prefix, or the word directory")
    move.add_argument("--from", dest="source", metavar="FROM", help="in containers: the place that the board used before")
    move.add_argument("--keep", action="store_true", help="leave the originals, which no purge erases afterwards")
    for command in (restore, move):
        command.add_argument("--reuse-bucket", action="store_true", help="accept a prefix that has pictures already")
    purge = add("purge", "Erase what was deleted or edited away from every file of the running board, and cut the log.")
    purge.add_argument("--job", action="store_true", help="as the periodic job: only where anything was deleted or edited")
    purge.add_argument("--watch", action="store_true", help=argparse.SUPPRESS)  # for the periodic purge under Compose


def _add_editing_commands(add: Callable[..., argparse.ArgumentParser], needs: str) -> None:
    new = add("new-service", f"Write services/NAME, a small consumer of article-topic to build on.{needs}", data=False)
    new.add_argument("name", metavar="NAME", help="in lower case, such as word-count")
    migrations = add("makemigrations", f"Write the migration for a service's changed models.{needs}", data=False)
    migrations.add_argument("name", metavar="NAME", help="which service")
    words = migrations.add_argument("words", nargs=argparse.REMAINDER, metavar="...", help="Django's arguments, such as --merge")
    words.required = False  # argparse would name it among the missing arguments, although it may be empty.
    add("compose", f"Update the services in docker-compose.yml, the Helm chart and the alert rules.{needs}", data=False)


def _add_drill_command(add: Callable[[str, str], argparse.ArgumentParser]) -> None:
    drill = add("drill", "Ask the running cluster a question: break it, measure, and restore everything. Without NAME: the list.")
    drill.add_argument("name", choices=DRILLS, nargs="?", metavar="NAME", help=", ".join(DRILLS))
    drill.add_argument(
        "--replicas", type=int, choices=(1, BROKERS), default=BROKERS, help="of the topic that is used (default 3)"
    )
    drill.add_argument("--language", choices=LANGUAGES, default=None, help="default: by LANG")
    drill.add_argument("--lock", type=int, help=argparse.SUPPRESS)  # the descriptor of a lock that the supervisor has taken


# Commands that run a script of the checkout.
SCRIPTS = {
    "test": "tools/run_tests.py",
    "check": "tools/check.py",
    "bench": "bench/run.py",
    "simulate": "simulation/simulate.py",
    "pictures": "tools/pictures.py",
    "docs": "tools/docs.py",
    "page": "playground/build.py",
    "release": "tools/release.py",
}


def main(argv: list[str] | None = None) -> int:
    guard_against_crash_at_exit()
    raise_open_files_limit()
    words = sys.argv[1:] if argv is None else argv
    try:
        return _run([*words[1:], "--help"] if words[:1] == ["help"] else words)
    except CliError as error:
        with contextlib.suppress(OSError):  # a closed terminal
            sys.stderr.write(f"board: {error}\n")
        return 1
    except KeyboardInterrupt:
        return 130  # 128 + SIGINT, as shells report it.


def _run(words: list[str]) -> int:
    name = words[0] if words else ""
    if not IN_CHECKOUT and name in EDITING_COMMANDS and deployment().can_mount_checkout:
        raise CliError(f"{name} writes into your checkout, so mount that:\n    {WITH_CHECKOUT} {shlex.join(words)}")
    if not IN_CHECKOUT and name in {*SCRIPTS, *EDITING_COMMANDS}:
        raise CliError(
            f"{name} needs a checkout, and this is an installed board; git clone the repository, and run ./board {name} in it"
        )
    # These commands get their arguments unchanged.
    if name in SCRIPTS:
        if {"-h", "--help"}.isdisjoint(words):
            _check_manifests(name)
        if name == "check":  # Its script has no parser, so that its help works before the tools are installed.
            build_parser().parse_args(words)
        os.environ.pop("BOARD_COMMAND", None)  # so that the scripts' messages name ./board, not an installed command
        os.execv(sys.executable, [sys.executable, str(ROOT / SCRIPTS[name]), *words[1:]])
    if name == "broker":
        os.execv(tinykraft(), [tinykraft(), *words[1:]])
    parser, known = build_parser(), [command for group in COMMAND_GROUPS.values() for command in group]
    if name and not name.startswith("-") and name not in known:
        similar = [SYNONYMS[name]] if name in SYNONYMS else difflib.get_close_matches(name.lower(), known, n=1)
        hint = f"did you mean {similar[0]!r}?" if similar else f"{PROGRAM} --help lists the commands"
        parser.error(f"argument COMMAND: invalid choice: {name!r}; {hint}")
    arguments, unknown = parser.parse_known_args(words)
    if unknown:  # argparse would show only the usage of the whole program, which names no option.
        parser.error(f"unrecognized arguments: {' '.join(unknown)}; {PROGRAM} {arguments.command} --help lists the options")
    if arguments.command not in EDITING_COMMANDS:
        deployment().require_offered(arguments.command)  # Refuses the commands that cannot work inside a container.
    _check_manifests(arguments.command)
    command = importlib.import_module(f"board_cli.commands.{arguments.command.replace('-', '_')}")
    if "data" not in arguments:
        return int(command.run(arguments))
    arguments.data = arguments.data.expanduser().resolve()
    with hints.naming(arguments.data, set(known) - {*SCRIPTS, "broker", "console", *EDITING_COMMANDS}):  # Those take no --data.
        return int(command.run(arguments))


def _check_manifests(command: str) -> None:
    from board_cli import manifests  # noqa: PLC0415 - it needs servicekit, and --help runs before that is installed

    try:
        manifests.check()
    except BadManifest as error:
        if command not in TOLERANT_COMMANDS:
            raise
        sys.stderr.write(f"board: warning: {error}\n")


if __name__ == "__main__":
    sys.exit(main())
