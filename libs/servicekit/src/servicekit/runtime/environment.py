"""Reads environment variables as typed settings. On an invalid value the process prints one line and exits with status 2."""

import os
import re
import sys
from pathlib import Path
from typing import Any, NoReturn
from urllib.parse import SplitResult, quote, unquote, urlsplit
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

SQLITE_TIMEOUT_SECONDS = 20
# Connections are reused, because opening one costs a round trip, and closing SQLite's last one checkpoints its WAL.
CONNECTION_AGE_SECONDS = 60
# No request waits forever: not for a connection, a forgotten lock, a statement, or a dead server.
POSTGRES_CONNECT_TIMEOUT_SECONDS = 5
POSTGRES_TIMEOUTS = {"lock_timeout": "10s", "statement_timeout": "20s", "idle_in_transaction_session_timeout": "30s"}
POSTGRES_SILENCE_SECONDS = 20  # TCP keepalives end a connection whose server has been silent this long
SSL_MODES = ("disable", "allow", "prefer", "require", "verify-ca", "verify-full")
PORT_MAX = 65_535
HTTP = {"http", "https"}
_SCHEME = re.compile(r"[a-z][a-z0-9+.-]*://", re.IGNORECASE)
_HOST_AND_PORT = re.compile(r"[a-z0-9.-]+:[0-9]{1,5}", re.IGNORECASE)
# Matches `user:password` in a URL whose `@host` was forgotten: what follows the first colon is not a port.
_NO_PORT = re.compile(r"^([^:/\[]*:)(?!\d*(?:/|$)).*", re.DOTALL)
DEFAULT_VALKEY_URL = "redis://127.0.0.1:6379/0"


def without_password(value: str) -> str:
    """Mask a possibly malformed URL for an error message, keeping the scheme and the part between the last @ and the query.

    A password may contain any character, so everything before an @ may belong to it. The query may contain a password too.
    """
    match = _SCHEME.match(value)
    scheme = match.group() if match else ""
    rest = value[len(scheme) :]
    if "@" in rest:
        rest = "…@" + rest.rpartition("@")[2]
    elif scheme:
        rest = _NO_PORT.sub(r"\1…", rest)
    return scheme + re.sub(r"[?#].*", "…", rest, flags=re.DOTALL)


def refuse(name: str, value: str, allowed: str) -> NoReturn:
    """Report an invalid variable, and end the process. `allowed` describes the valid values."""
    print(f"{name}={without_password(value)!r} is not allowed: {allowed}", file=sys.stderr)  # noqa: T201 - there is no logging yet
    sys.exit(2)


def text(name: str, default: str | None = None) -> str:
    """Return a variable's value. It is required unless it has a default."""
    value = os.environ.get(name) or default
    if not value:
        refuse(name, "", "it must be set")
    return value


def url(name: str, schemes: tuple[str, ...], default: str | None = None) -> str:
    """Return the URL in the environment variable `name`, which must have one of these schemes. It is required without `default`.

    An HTTP URL may not have a user, whose password would appear in error messages.
    """
    value = text(name, default)
    allowed = f"a URL that begins with {' or '.join(scheme + '://' for scheme in schemes)}"
    if not _SCHEME.match(value) and not _HOST_AND_PORT.fullmatch(value):
        # The value may have any form, such as libpq's `host=db password=…`, so none of it is safe to print.
        refuse(name, "…", allowed)
    try:
        parts = urlsplit(value)
        if parts.port == 0:
            allowed += f", with a port from 1 to {PORT_MAX}"
        is_complete = parts.scheme in schemes and (parts.hostname or parts.scheme == "sqlite") and parts.port != 0
    except ValueError:
        is_complete = False
    if "@" in value and not value.startswith("sqlite:"):  # the URL has a login; in SQLite's, an @ is part of the path
        if not HTTP.isdisjoint(schemes):
            refuse(name, value, f"{allowed}, without user and password")
        # An unescaped / ? or # in a password ends the address too early, and the rest would be taken for a port or a path.
        if not is_complete or "@" in parts.path + parts.query + parts.fragment:
            refuse(name, value, f"{allowed}; in a password, / ? # [ ] and @ are written %2F %3F %23 %5B %5D and %40")
    if not is_complete:
        refuse(name, value, allowed)
    return value


def choice(name: str, choices: tuple[str, ...], default: str) -> str:
    """Return one of these upper-case words. The variable may use any case."""
    value = text(name, default)
    if value.upper() not in choices:
        refuse(name, value, f"one of {', '.join(choices)}")
    return value.upper()


def whole_number(name: str, default: int, *, smallest: int, largest: int) -> int:
    value = text(name, str(default))
    if not (value.isascii() and value.isdigit()) or not smallest <= int(value[:20]) <= largest:  # int() refuses very long texts
        refuse(name, value, f"a whole number from {smallest} to {largest}")
    return int(value)


def zone(name: str, default: str) -> str:
    value = text(name, default)
    try:
        ZoneInfo(value)
    except (ZoneInfoNotFoundError, ValueError):
        refuse(name, value, "the name of a time zone such as Asia/Seoul")
    return value


def bootstrap_servers(name: str, default: str, *, file: str = "") -> str:
    """Return comma-separated host:port pairs. If `name` is unset, use the Kafka properties file named by the variable `file`."""
    if not os.environ.get(name) and (path := os.environ.get(file, "").strip()):
        from tinykraft_wire.client.client_file import ClientFile, ClientFileError  # noqa: PLC0415 - it imports Kafka's protocol

        try:
            default = ClientFile.read(path).bootstrap_servers or default
        except ClientFileError as error:
            refuse(file, path, str(error))
    value = text(name, default)
    for address in value.split(","):
        host, _, port = address.strip().rpartition(":")
        if not host or "@" in host or not (port.isascii() and port.isdigit()) or not 1 <= int(port[:6]) <= PORT_MAX:
            refuse(name, value, "host:port, several with commas between")
    return value


def valkey_url(name: str, default: str, password_file: str) -> str:
    """Return a Valkey URL. If it has no password, add the one from the file that the variable `password_file` names."""
    value = text(name, default)
    if value.startswith(("redis+sentinel:", "rediss+sentinel:")):
        _check_sentinel_url(name, value)
    else:
        url(name, ("redis", "rediss"), default)
    parts = urlsplit(value)
    for option, argument in _query(name, value).items():
        if option.startswith("ssl_") and not parts.scheme.startswith("rediss"):
            refuse(name, value, f"{option} needs a URL that begins with rediss://")
        if option in ("ssl_ca_certs", "ssl_certfile", "ssl_keyfile") and not os.access(argument, os.R_OK):
            refuse(name, value, f"{option} must name a file that can be read, and {argument} is none")
    if parts.query:
        _check_valkey_options(name, value)
    if parts.password or not (path := os.environ.get(password_file)):
        return value
    try:
        password = Path(path).read_text("utf-8-sig").strip()
    except (OSError, UnicodeError):
        refuse(password_file, path, "a text file that can be read")
    address = f"{parts.username or ''}:{quote(password, safe='')}@{parts.netloc.rpartition('@')[2]}"
    return parts._replace(netloc=address).geturl() if password else value


def _check_sentinel_url(name: str, value: str) -> None:
    from servicekit.runtime.valkey import SentinelUrl  # noqa: PLC0415 - it imports redis-py

    try:
        urlsplit(value)
        SentinelUrl.parse(value)
    except ValueError:
        refuse(name, value, "redis+sentinel://[:password@]host:port,host:port/NAME/0, with the password percent-encoded")


def _check_valkey_options(name: str, value: str) -> None:
    """Reject unknown options in the URL, which redis-py would notice only when it connects."""
    from redis import RedisError  # noqa: PLC0415 - few URLs have options

    from servicekit.runtime.valkey import client_for  # noqa: PLC0415

    try:
        client_for(value, 1.0).connection_pool.make_connection()
    except (TypeError, ValueError, RedisError) as error:
        refuse(name, value, f"the options of redis-py, such as ssl_ca_certs=FILE ({error})")


def _query(name: str, value: str) -> dict[str, str]:
    """Parse a URL's query as libpq does, which keeps plus signs."""
    pairs = [pair.partition("=") for pair in urlsplit(value).query.split("&") if pair]
    if not all(equals for _, equals, _ in pairs):
        refuse(name, value, "a query of the form ?name=value&name=value")
    return {unquote(option): unquote(argument) for option, _, argument in pairs}


def database(name: str = "DATABASE_URL") -> dict[str, Any]:
    """Return an entry for Django's DATABASES from the URL in the environment variable `name`.

    The URL is `sqlite:////path/to/file` or `postgresql://user:password@host:port/name?query`.
    The query has parameters of libpq, such as sslmode and sslrootcert.
    """
    value = url(name, ("sqlite", "postgresql"))
    parts = urlsplit(value)
    return _sqlite(name, value, parts) if parts.scheme == "sqlite" else _postgresql(name, value, parts)


def _sqlite(name: str, value: str, parts: SplitResult) -> dict[str, Any]:
    path = unquote(parts.path[1:])
    if not path.startswith("/"):
        refuse(name, value, "an absolute path, with four slashes: sqlite:////path/to/file")
    if parts.query:
        refuse(name, value, "a path without a query; in a path, ? is written %3F")
    return {
        "ENGINE": "servicekit.db.sqlite",
        "NAME": path,
        # This is the default, but in parallel runs pytest-django assumes it only for Django's own backend.
        "TEST": {"NAME": ":memory:"},
        "CONN_MAX_AGE": CONNECTION_AGE_SECONDS,
        "OPTIONS": {
            # Take the write lock at once: a transaction that reads first and writes later would fail instead of waiting.
            "transaction_mode": "IMMEDIATE",
            "timeout": SQLITE_TIMEOUT_SECONDS,
            "init_command": "PRAGMA fullfsync=ON; "  # Only macOS needs it, whose plain fsync stops at the drive's cache.
            "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; PRAGMA foreign_keys=ON; PRAGMA secure_delete=ON;",
        },
    }


def _postgresql(name: str, value: str, parts: SplitResult) -> dict[str, Any]:
    query = _libpq_parameters(name, value)
    database_name = query.pop("dbname", unquote(parts.path.lstrip("/")))
    timeouts = " ".join(f"-c {setting}={duration}" for setting, duration in POSTGRES_TIMEOUTS.items())
    if not database_name:
        refuse(name, value, "the name of a database at the end: postgresql://user:password@host:port/name")
    return {
        "ENGINE": "servicekit.db.postgresql",
        "NAME": database_name,
        "USER": query.pop("user", unquote(parts.username or "")),
        "PASSWORD": query.pop("password", unquote(parts.password or "")),
        "HOST": query.pop("host", parts.hostname or ""),
        "PORT": query.pop("port", str(parts.port or 5432)),
        "CONN_MAX_AGE": CONNECTION_AGE_SECONDS,
        "CONN_HEALTH_CHECKS": True,
        "OPTIONS": {
            "connect_timeout": POSTGRES_CONNECT_TIMEOUT_SECONDS,
            "options": f"{timeouts} {query.pop('options', '')}".strip(),
            "keepalives_idle": POSTGRES_SILENCE_SECONDS // 2,  # half of the time passes idle, and a quarter after each probe
            "keepalives_interval": POSTGRES_SILENCE_SECONDS // 4,
            "keepalives_count": 2,
            "tcp_user_timeout": POSTGRES_SILENCE_SECONDS * 1000,
            **query,
        },
    }


def _libpq_parameters(name: str, value: str) -> dict[str, str]:
    """Return the parameters in the URL's query, after checking that libpq knows them."""
    query = _query(name, value)
    if not query:
        return query
    from psycopg.pq import Conninfo  # noqa: PLC0415 - a service on SQLite does not load it

    if query.get("ssl") == "true":  # JDBC's spelling, which libpq takes in a URL
        del query["ssl"]
        query.setdefault("sslmode", "require")
    known_names = {option.keyword.decode() for option in Conninfo.get_defaults()}
    if unknown_names := sorted(query.keys() - known_names):
        refuse(name, value, f"parameters of libpq, such as sslmode; {unknown_names[0]} is none")
    if query.get("sslmode", "prefer") not in SSL_MODES:
        refuse(name, value, f"an sslmode that is one of {', '.join(SSL_MODES)}")
    return query
