"""What the commands share: the argument parser, client settings, connecting, and turning errors and signals into exit codes."""

import argparse
import contextlib
import os
import re
import signal
import sys
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from types import FrameType
from typing import Any, NoReturn

from tinykraft_wire.client.properties import advice_on_quotes, parse_properties
from tinykraft_wire.client.security import ClientSecurity, SecurityError, is_security_setting
from tinykraft_wire.protocol.errors import KafkaError

from tinykraft import __version__
from tinykraft.cli.client.cluster import BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, Cluster
from tinykraft.cli.client.wire import REQUEST_TIMEOUT_S
from tinykraft.cli.failures import Failure, UsageError, meaning
from tinykraft.cli.files import read_text

DEFAULT_BOOTSTRAP = "localhost:9092"
# As in a shell, a command that is killed by a signal exits with this status plus the signal's number.
BY_SIGNAL = 128
STOP_SIGNALS = [number for number in signal.Signals if number.name in ("SIGINT", "SIGTERM", "SIGBREAK")]  # Ctrl-Break, on Windows
# The Kafka client settings that every command accepts.
COMMON_SETTINGS = frozenset({"client.id", "request.timeout.ms", "default.api.timeout.ms", "security.protocol"})
SETTING_NAME = re.compile(r"[a-z.]+")


class EndedBySignal(BaseException):
    """SIGINT or SIGTERM was received. It is a BaseException so that `except Exception` does not catch it."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self.number = number


class Parser(argparse.ArgumentParser):
    """Raises UsageError where argparse would print its usage and exit."""

    def error(self, message: str) -> NoReturn:
        raise UsageError(f"{message}; see {self.prog} --help")

    def refuse(self, *options: str, value: bool = True, why: str = "") -> None:
        """Add options that only Kafka's own tool supports, so that using one fails clearly. `value`: they take a value."""
        for option in options:
            nargs = 1 if value else 0
            self.add_argument(option, action=_Refused, nargs=nargs, const=why, help=argparse.SUPPRESS)


class _Refused(argparse.Action):
    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: Any, option_string: str | None = None
    ) -> None:
        raise UsageError(f"{option_string} is not supported" + (f": {self.const}" if self.const else ""))


def make_parser(name: str, description: str | None, *, controllers: bool = False) -> Parser:
    """Return a parser with the options of every command. `controllers` adds --bootstrap-controller."""
    parser = Parser(
        prog=f"tinykraft {name}",
        description=description,
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    bootstrap = parser.add_mutually_exclusive_group()
    bootstrap.add_argument(
        BOOTSTRAP_SERVER,
        default=DEFAULT_BOOTSTRAP,
        metavar="HOST:PORT[,…]",
        help=f"the brokers to connect to first (default: {DEFAULT_BOOTSTRAP})",
    )
    if controllers:
        bootstrap.add_argument(BOOTSTRAP_CONTROLLER, metavar="HOST:PORT[,…]", help="connect to controllers instead of brokers")
    parser.add_argument("--command-config", metavar="FILE", help="a properties file with client settings, such as a login")
    parser.add_argument("--version", action="version", version=__version__)
    return parser


def at_least(least: int) -> Callable[[str], int]:
    """Return an argparse `type` for an integer from `least` up to the protocol's 64-bit maximum."""

    def parse(text: str) -> int:
        if not re.fullmatch("-?[0-9]{1,19}", text) or not least <= int(text) < 2**63:
            raise argparse.ArgumentTypeError(f"{text} is not a whole number from {least} to 2^63-1")
        return int(text)

    return parse


def reject_both_names(options: argparse.Namespace, older_names: Mapping[str, str]) -> None:
    """Raise UsageError if an option is given under both its present name and its older one."""
    for option, older_name in older_names.items():
        if getattr(options, option) and getattr(options, older_name):
            raise UsageError(f"--{option.replace('_', '-')} and its older name cannot be used together")


def run(parser: Parser, argv: list[str], action: Callable[[argparse.Namespace], int]) -> int:
    """Parse `argv`, call `action` and return the exit status. Expected errors are printed as one line on standard error."""
    try:
        with ending_by_signal():
            status = action(parser.parse_args(argv))
            sys.stdout.flush()
            return status
    except KafkaError as error:
        print(f"{parser.prog}: {error.message or meaning(error.code)}", file=sys.stderr)
    except Failure as error:
        print(f"{parser.prog}: {error}", file=sys.stderr)
    except EndedBySignal as end:
        return BY_SIGNAL + end.number
    return 1


def connect(options: argparse.Namespace, name: str, settings: Mapping[str, str]) -> Cluster:
    """Return a `Cluster` for --bootstrap-server, or for --bootstrap-controller if that is given."""
    timeout_s = number(settings, "request.timeout.ms", int(REQUEST_TIMEOUT_S * 1000), 1) / 1000
    client_id = settings.get("client.id", f"tinykraft-{name}")
    try:
        security = ClientSecurity.of(settings)
    except SecurityError as error:
        raise UsageError(str(error)) from None
    if getattr(options, "bootstrap_controller", None) is not None:
        return Cluster(options.bootstrap_controller, client_id, timeout_s, option=BOOTSTRAP_CONTROLLER, security=security)
    return Cluster(options.bootstrap_server, client_id, timeout_s, security=security)


def hush_stdout() -> None:
    """Redirect standard output to /dev/null after a broken pipe, so that Python's flush at exit prints no error."""
    with contextlib.suppress(OSError, ValueError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


@contextlib.contextmanager
def ending_by_signal() -> Iterator[None]:
    """Make SIGINT and SIGTERM raise EndedBySignal inside this context. It has no effect outside the main thread."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = {signal_number: signal.signal(signal_number, _end) for signal_number in STOP_SIGNALS}
    try:
        yield
    finally:
        for signal_number, handler in before.items():
            signal.signal(signal_number, handler)


def _end(number: int, frame: FrameType | None) -> None:
    raise EndedBySignal(number)


def client_settings(
    file: str | None, pairs: list[str], known: Collection[str] = (), option: str = "--command-property"
) -> dict[str, str]:
    """Merge a properties file with `key=value` options, which win. Raises UsageError for an unsupported setting in the options.

    One file often serves many clients, so an unsupported setting in the file only gives a warning.
    """
    supported = sorted({*COMMON_SETTINGS, *known})

    def unknown_among(settings: Mapping[str, str]) -> list[str]:
        return sorted(name for name in settings if name not in supported and not is_security_setting(name))

    of_file, of_options = read_properties(file), key_values(pairs, option)
    if advice := advice_on_quotes(of_file):
        print(f"tinykraft: warning: {file}: {advice}", file=sys.stderr)
    if unknown := unknown_among(of_options):
        names = ", ".join([*supported, "sasl.*", "ssl.*"])
        raise UsageError(f"the setting {', '.join(unknown)} is not supported; supported are {names}")
    protocol = (of_file | of_options).get("security.protocol", "PLAINTEXT").strip().upper()
    if idle := [name for name in of_options if name.startswith("ssl.") and not protocol.endswith("SSL")]:
        raise UsageError(f"the setting {', '.join(idle)} is not supported with security.protocol={protocol}; set SSL or SASL_SSL")
    if unused := unknown_among(of_file):
        # A stray line of a multi-line JAAS entry may hold a password, even in what looks like its name.
        shown = [name if SETTING_NAME.fullmatch(name) else "a line that is no setting" for name in unused]
        print(f"tinykraft: ignored in {file}: {', '.join(dict.fromkeys(shown))}", file=sys.stderr)
    return {name: value for name, value in of_file.items() if name not in unused} | of_options


def read_properties(file: str | None) -> dict[str, str]:
    """Parse a properties file, or return {} for None. Raises UsageError if it cannot be read."""
    return {} if file is None else parse_properties(read_text(file))


def key_values(pairs: list[str], option: str) -> dict[str, str]:
    """Parse `key=value` options into a dict. Raises UsageError, which names `option`, if one is malformed."""
    found = {}
    for pair in pairs:
        key, separator, value = pair.partition("=")
        if not separator or not key.strip():
            raise UsageError(f"{option} {pair} is not of the form key=value")
        found[key.strip()] = value
    return found


def number(settings: Mapping[str, str], name: str, default: int, least: int) -> int:
    """Return an integer setting. Raises UsageError if it is not an integer, or is below `least`."""
    text = settings.get(name)
    if text is None:
        return default
    try:
        value = int(text)
    except ValueError:
        raise UsageError(f"{name}={text} is not a number") from None
    if value < least:
        raise UsageError(f"{name}={value} is too small, at least {least} is needed")
    return value


def flag(settings: Mapping[str, str], name: str, default: bool) -> bool:
    """Return a boolean setting. Raises UsageError unless it is true or false."""
    text = settings.get(name, str(default)).strip().lower()
    if text not in ("true", "false"):
        raise UsageError(f"{name}={text} is neither true nor false")
    return text == "true"


def choice(settings: Mapping[str, str], name: str, default: str, allowed: Collection[str]) -> str:
    """Return a setting that must be one of `allowed`. Raises UsageError otherwise."""
    value = settings.get(name, default)
    if value not in allowed:
        raise UsageError(f"{name}={value} is not supported, only {', '.join(sorted(allowed))}")
    return value


def partitions_of(text: str) -> tuple[str, list[int] | None]:
    """Parse `topic` or `topic:0,1,2` into the topic and its partitions, which are None if none is listed."""
    topic, separator, numbers = text.rpartition(":") if ":" in text else (text, "", "")
    if not separator:
        return text, None
    if not topic or not all(index.strip().isascii() and index.strip().isdigit() for index in numbers.split(",")):
        raise UsageError(f"{text} is not of the form topic:0,1,2")
    return topic, [int(index) for index in numbers.split(",")]


def compile_pattern(text: str, option: str) -> re.Pattern[str]:
    """Compile a topic regex as Kafka's tools do, where `,` means `|`. Raises UsageError if it is malformed."""
    try:
        return re.compile(text.strip().strip("\"'").replace(",", "|"))
    except re.error as error:
        raise UsageError(f"{option} {text} is not a valid regular expression: {error}") from None
