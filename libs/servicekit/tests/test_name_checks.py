"""Tests servicekit in a project whose other app, `vendor`, uses the same names for commands, settings and attributes."""

import sys
from io import StringIO

import pytest
from django.core.checks import run_checks
from django.core.management import CommandError, call_command, get_commands
from django.db import connections
from servicekit.db import pooled
from servicekit.outbox import tasks
from servicekit.runtime.valkey import client_for
from servicekit.serving import startup
from servicekit.upkeep.republishing.tables import configured_publisher
from servicekit.worker import hooks

OURS = ["servicekit", "servicekit.outbox", "servicekit.inbox"]
COMMAND = """
from {module} import {base} as Base

class Command(Base):
    def handle(self, **options):
        return "of the vendor"
"""
APP = """
from django.apps import AppConfig

class VendorConfig(AppConfig):
    name = "vendor"
    worker_components = metric_sources = ["cpu", "disk"]
    projection = "EPSG:4326"
"""


@pytest.fixture
def install(tmp_path, monkeypatch, settings):
    """Make the project an ordinary one, and return a function that gives it these apps, with a command in `vendor`."""

    def install_apps(apps, command="other", module="django.core.management", base="BaseCommand"):
        commands = tmp_path / "vendor/management/commands"
        commands.mkdir(parents=True, exist_ok=True)
        (commands / f"{command}.py").write_text(COMMAND.format(module=module, base=base))
        (tmp_path / "vendor/apps.py").write_text(APP)
        monkeypatch.syspath_prepend(tmp_path)
        settings.INSTALLED_APPS = apps
        get_commands.cache_clear()

    settings.SERVICEKIT_SERVICE = False
    yield install_apps
    get_commands.cache_clear()
    for module in [name for name in sys.modules if name.partition(".")[0] == "vendor"]:
        del sys.modules[module]


def messages():
    return [str(message) for message in run_checks() if message.id.startswith("servicekit.")]


@pytest.mark.parametrize(
    "name", ["web", "jobs", "rebuild", "dump_rows", "load_rows", "all_in_one", "check_valkey", "wait_for_setup"]
)
def test_the_commands_of_a_service_hide_none_of_another_project(install, name):
    install([*OURS, "vendor"], name)
    assert call_command(name, skip_checks=True, stdout=StringIO()) == "of the vendor"
    assert messages() == []


@pytest.mark.parametrize("name", ["worker", "outbox", "republish", "dead_letters", "inbox_positions"])
def test_a_hidden_command_is_named_and_the_remedy_reaches_both(install, name, capsys):
    install([*OURS, "vendor"], name)
    (message,) = messages()
    assert (
        "(servicekit.W012)" in message and "which hides that of vendor" in message and "Put vendor before servicekit" in message
    )

    install(["vendor", *OURS], name)
    (message,) = messages()
    assert "(servicekit.W011)" in message and "vendor, which hides that of servicekit" in message
    assert f"`manage.py servicekit {name}`" in message
    assert call_command(name, stdout=StringIO()) == "of the vendor"
    with pytest.raises(SystemExit):
        call_command("servicekit", name, "--help")
    assert f"usage: manage.py servicekit {name}" in capsys.readouterr().out


def test_a_subclass_of_our_command_is_no_clash(install):
    install(["vendor", *OURS], "outbox", "servicekit.outbox.management.commands.outbox", "Command")
    assert messages() == []


def test_an_unknown_command_is_refused_with_the_known_ones(install):
    install(OURS)
    with pytest.raises(CommandError, match=r"invalid choice: 'wroker'.*worker"):
        call_command("servicekit", "wroker")


def test_attributes_of_another_app_are_no_hooks(install):
    install(["vendor", "servicekit"])
    assert hooks.entries("worker_components") == hooks.entries("metric_sources") == messages() == []


def test_settings_of_a_service_mean_nothing_in_another_project(install, settings, monkeypatch):
    settings.REPUBLISH, settings.SERVER_HOOKS, settings.JOBS = "daily", ["https://hooks.invalid"], {"report": {}}
    settings.DATABASE_POOL_SIZE = 20
    monkeypatch.setattr(startup, "_started_pid", None)
    monkeypatch.setitem(connections.settings, "other", {"ENGINE": "django.db.backends.postgresql", "OPTIONS": {}})
    startup.start()
    pooled.use_pools()
    assert connections.settings["other"]["OPTIONS"] == {}
    assert configured_publisher() is None
    assert not tasks.is_service()


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("SERVICE", {"name": "shop"}, "its type is dict"),
        ("VALKEY_URL", ":secret@cache:6379", "it begins with none of redis://"),
        ("KAFKA_OPTIONS", "-Xmx1g", "its type is str"),
        ("KAFKA_OPTIONS", {"sasl_plain_password": "secret", "acks": "all", "oauth_cb": print}, "it has sasl_plain_password."),
    ],
)
def test_a_shared_setting_with_another_meaning_is_named(install, settings, name, value, words):
    install(OURS)
    setattr(settings, name, value)
    (message,) = (message for message in messages() if "(servicekit.E013)" in message)
    assert f"the setting {name}" in message and words in message and "secret" not in message


def test_the_url_of_valkeys_own_client_works():
    with client_for("valkeys://127.0.0.1:1/2", 1) as client:
        assert client.connection_pool.connection_class.__name__ == "SSLConnection"
        assert client.connection_pool.connection_kwargs["db"] == 2
