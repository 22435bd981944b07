"""Tests reading environment variables. An invalid one ends the process with one line that names it and shows no password."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.db import connection
from redis import ConnectionPool, SSLConnection
from service_suite import Database
from servicekit.runtime import environment


@pytest.fixture
def refused(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Callable[..., str]:
    """Return a function that sets a variable, asserts that `read` exits with status 2, and returns the error line."""

    def ask(read: Callable[[], Any], name: str, value: str | None) -> str:
        if value is None:
            monkeypatch.delenv(name, raising=False)
        else:
            monkeypatch.setenv(name, value)
        with pytest.raises(SystemExit) as ended:
            read()
        assert ended.value.code == 2
        shown = capsys.readouterr().err
        assert shown.count("\n") == 1
        assert shown.startswith(f"{name}=")
        return shown

    return ask


def test_missing_or_empty_required_variable_is_rejected(refused: Callable[..., str]) -> None:
    assert "it must be set" in refused(lambda: environment.text("KEY"), "KEY", None)
    assert "it must be set" in refused(lambda: environment.text("KEY"), "KEY", "")


def test_empty_variable_takes_the_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KEY", "")
    assert environment.text("KEY", "default") == "default"


@pytest.mark.parametrize(
    "value", ["127.0.0.1:6379", "http://host", "redis://", "redis://host:99999", "redis://host:0", "redis://[::1"]
)
def test_url_with_another_scheme_or_without_a_host_is_rejected(refused: Callable[..., str], value: str) -> None:
    shown = refused(lambda: environment.url("VALKEY_URL", ("redis",)), "VALKEY_URL", value)
    assert repr(value) in shown
    assert "redis://" in shown


def test_valid_url_is_returned_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VALKEY_URL", "redis://valkey:6379/0")
    assert environment.url("VALKEY_URL", ("redis",)) == "redis://valkey:6379/0"


def test_choice_ignores_case_and_rejects_other_words(refused: Callable[..., str], monkeypatch: pytest.MonkeyPatch) -> None:
    read = lambda: environment.choice("LOG_LEVEL", ("INFO", "ERROR"), "INFO")  # noqa: E731
    assert "one of INFO, ERROR" in refused(read, "LOG_LEVEL", "loud")
    monkeypatch.setenv("LOG_LEVEL", "error")
    assert read() == "ERROR"


@pytest.mark.parametrize("value", ["0", "61", "-5", "1.5", "ten", "٣", "9" * 5000])
def test_invalid_or_out_of_range_number_is_rejected(refused: Callable[..., str], value: str) -> None:
    read = lambda: environment.whole_number("SECONDS", 30, smallest=1, largest=60)  # noqa: E731
    assert "a whole number from 1 to 60" in refused(read, "SECONDS", value)


def test_number_is_read_or_takes_its_default(monkeypatch: pytest.MonkeyPatch) -> None:
    assert environment.whole_number("SECONDS", 30, smallest=1, largest=60) == 30
    monkeypatch.setenv("SECONDS", "60")
    assert environment.whole_number("SECONDS", 30, smallest=1, largest=60) == 60


@pytest.mark.parametrize("value", ["Asia/Nowhere", "../etc/passwd", "/etc/passwd"])
def test_unknown_time_zone_is_rejected(refused: Callable[..., str], value: str) -> None:
    assert "Asia/Seoul" in refused(lambda: environment.zone("BOARD_ZONE", "UTC"), "BOARD_ZONE", value)


def test_time_zone_is_found_without_a_system_zone_database() -> None:
    """Many container images have none."""
    code = "from servicekit.runtime import environment; print(environment.zone('BOARD_ZONE', 'Asia/Seoul'))"
    done = subprocess.run(
        [sys.executable, "-c", code], env={"PYTHONTZPATH": ""}, capture_output=True, text=True, timeout=60, check=False
    )
    assert (done.stdout, done.stderr) == ("Asia/Seoul\n", "")


def test_valid_time_zone_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_ZONE", "Asia/Seoul")
    assert environment.zone("BOARD_ZONE", "UTC") == "Asia/Seoul"


@pytest.mark.parametrize(
    "value", ["broker", "broker:", ":9092", "a:1,b", "a:1,,b:2", "a:99999", "a:0", "a:-1", "a:٣", "a:" + "9" * 5000]
)
def test_bootstrap_servers_without_host_or_port_are_rejected(refused: Callable[..., str], value: str) -> None:
    read = lambda: environment.bootstrap_servers("KAFKA_BOOTSTRAP_SERVERS", "a:1")  # noqa: E731
    assert "host:port" in refused(read, "KAFKA_BOOTSTRAP_SERVERS", value)


def test_several_bootstrap_servers_are_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", "a:9092, [::1]:9093")
    assert environment.bootstrap_servers("KAFKA_BOOTSTRAP_SERVERS", "x:1") == "a:9092, [::1]:9093"


@pytest.mark.parametrize(
    ("value", "allowed"),
    [
        (None, "it must be set"),
        ("mysql://host/name", "sqlite:// or postgresql://"),
        ("sqlite://relative.sqlite3", "an absolute path"),
        ("sqlite:///relative.sqlite3", "an absolute path"),
        ("postgresql://host", "the name of a database"),
        ("postgresql://host/", "the name of a database"),
        ("postgresql:///name", "sqlite:// or postgresql://"),
        ("postgresql://host:port/name", "sqlite:// or postgresql://"),
    ],
)
def test_invalid_database_url_is_rejected(refused: Callable[..., str], value: str | None, allowed: str) -> None:
    assert allowed in refused(environment.database, "DATABASE_URL", value)


@pytest.mark.parametrize(
    "password", ["s3cret", *(f"s3{character}cret" for character in "/:@#?[]% "), "12/cret", "12?cret", "://cret"]
)
@pytest.mark.parametrize("user", ["board", ""])
def test_a_password_is_not_shown(refused: Callable[..., str], user: str, password: str) -> None:
    url = f"postgresql://{user}:{password}@host:5432/"
    found = {"DATABASE_URL": (environment.database, url)}
    found["BROKERS"] = (lambda: environment.bootstrap_servers("BROKERS", ""), f"{user}:{password}@host:9092")
    found["ARTICLE_URL"] = (lambda: environment.url("ARTICLE_URL", ("http",)), f"http://{user}:{password}@host:80/")
    for name, (read, value) in found.items():
        shown = refused(read, name, value)
        assert "…@host:" in shown
        assert not [part for part in ("cret", "s3", "12", "board") if part in shown.partition(" is not allowed")[0]]


@pytest.mark.parametrize("value", ["redis://:s3cret", "redis://board:s3/cret", "http://host/?password=s3cret"])
def test_a_password_is_not_shown_when_the_host_is_forgotten_or_it_is_elsewhere(refused: Callable[..., str], value: str) -> None:
    assert "cret" not in refused(lambda: environment.url("VALKEY_URL", ("redis",)), "VALKEY_URL", value)


@pytest.mark.parametrize(
    "value", ["host=db user=board password=s3cret dbname=article", "cache:6379,password=s3cret", "board:s3cret/db", "s3cret"]
)
def test_value_that_is_not_a_url_is_not_printed(refused: Callable[..., str], value: str) -> None:
    shown = refused(environment.database, "DATABASE_URL", value)
    assert shown == "DATABASE_URL='…' is not allowed: a URL that begins with sqlite:// or postgresql://\n"


@pytest.mark.parametrize("password", ["12/34", "12?34", "12#34"])
def test_a_password_that_ends_the_address_too_early_is_refused(refused: Callable[..., str], password: str) -> None:
    """An unescaped /, ? or # ends the host part. The password's start would become the port, and its rest would be logged."""
    shown = refused(lambda: environment.url("VALKEY_URL", ("redis",)), "VALKEY_URL", f"redis://board:{password}@host:6379/0")
    assert "'redis://…@host:6379/0'" in shown
    assert "%2F %3F %23" in shown  # The message says how to escape these characters.


def test_sqlite_takes_the_write_lock_at_once_and_waits_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DATABASE_URL", "sqlite:////data/a%20b.sqlite3")
    found = environment.database()
    assert found["NAME"] == "/data/a b.sqlite3"
    assert found["OPTIONS"]["transaction_mode"] == "IMMEDIATE"
    assert found["OPTIONS"]["timeout"] == 20
    assert "journal_mode=WAL" in found["OPTIONS"]["init_command"]
    assert "synchronous=" in found["OPTIONS"]["init_command"]
    assert "fullfsync=ON" in found["OPTIONS"]["init_command"]


def test_postgresql_url_is_split_into_django_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DATABASE_URL", "postgresql://board:p%40ss@db:5433/articles")
    found = environment.database()
    assert (found["USER"], found["PASSWORD"], found["HOST"], found["PORT"], found["NAME"]) == (
        "board",
        "p@ss",
        "db",
        "5433",
        "articles",
    )
    monkeypatch.setenv("DATABASE_URL", "postgresql://db/articles")
    assert environment.database()["PORT"] == "5432"


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_postgresql_sessions_have_timeouts_except_in_migrations(database: Database) -> None:
    bounds = {"lock_timeout": "10s", "statement_timeout": "20s", "idle_in_transaction_session_timeout": "30s"}
    connection.close()  # The session that migrated has no bound for statements.
    with connection.cursor() as cursor:
        for name, value in bounds.items():
            cursor.execute(f"SHOW {name}")
            assert cursor.fetchone() == (value,)
        call_command("migrate", verbosity=0)
        cursor.execute("SHOW statement_timeout")
        assert cursor.fetchone() == ("0",)


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_the_migrations_of_another_project_keep_its_statement_timeout(database: Database, settings: Any) -> None:
    """A Django project that uses servicekit without the setting keeps its statement timeout during `migrate`."""
    del settings.MIGRATIONS_LIFT_STATEMENT_TIMEOUT
    connection.close()
    with connection.cursor() as cursor:
        call_command("migrate", verbosity=0)
        cursor.execute("SHOW statement_timeout")
        assert cursor.fetchone() == ("20s",)


def test_the_query_of_a_database_reaches_libpq(monkeypatch: pytest.MonkeyPatch) -> None:
    query = "sslmode=verify-full&sslrootcert=/etc/a+b%20c.crt&options=-c%20search_path%3Dboard&connect_timeout=9&port=6432"
    monkeypatch.setenv("DATABASE_URL", f"postgresql://db/articles?{query}")
    found = environment.database()
    options = found["OPTIONS"]
    assert (options["sslmode"], options["sslrootcert"], options["connect_timeout"]) == ("verify-full", "/etc/a+b c.crt", "9")
    assert "lock_timeout" in options["options"] and options["options"].endswith("-c search_path=board")
    assert found["PORT"] == "6432"


@pytest.mark.parametrize(
    ("value", "allowed"),
    [
        ("postgresql://db/articles?ssl_mode=require", "ssl_mode is none"),  # That is, it is not a parameter of libpq.
        ("postgresql://db/articles?sslmode=strict", "verify-full"),
        ("sqlite:////db?mode=ro", "without a query"),
    ],
)
def test_unsupported_database_url_parameter_is_rejected(refused: Callable[..., str], value: str, allowed: str) -> None:
    assert allowed in refused(environment.database, "DATABASE_URL", value)


def valkey_url() -> str:
    return environment.valkey_url("VALKEY_URL", "redis://valkey", "VALKEY_PASSWORD_FILE")


def test_valkey_gets_tls_and_the_password_of_its_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (file := tmp_path / "password").write_bytes(b"\xef\xbb\xbfs3/cret@\r\n")  # With a byte order mark and CRLF, as on Windows.
    monkeypatch.setenv("VALKEY_PASSWORD_FILE", str(file))
    monkeypatch.setenv("VALKEY_URL", f"rediss://valkey:6380/1?ssl_ca_certs={file}")
    made = ConnectionPool.from_url(valkey_url()).make_connection()
    assert isinstance(made, SSLConnection)
    assert (made.password, made.ca_certs, made.check_hostname) == ("s3/cret@", str(file), True)


@pytest.mark.parametrize(
    ("value", "allowed"),
    [
        ("redis://:s3cret@valkey?ssl_cert_reqs=required", "begins with rediss://"),
        ("rediss://:s3cret@valkey?ssl_ca_certs=/gone.crt", "/gone.crt is none"),  # That is, no such file exists.
        ("rediss://:s3cret@valkey?cacert=ca.crt", "cacert"),
    ],
)
def test_invalid_valkey_url_option_is_rejected_without_showing_the_password(
    refused: Callable[..., str], value: str, allowed: str
) -> None:
    error_line = refused(valkey_url, "VALKEY_URL", value)
    assert allowed in error_line and "s3cret" not in error_line
