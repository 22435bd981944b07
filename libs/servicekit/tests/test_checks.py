"""Tests `ServiceConfig` and the system check of its hooks, with an app `shop` whose apps.py each test writes."""

import sys
from io import StringIO

import pytest
from django.apps import apps
from django.core.checks import run_checks
from django.core.management import call_command
from django.core.management.base import SystemCheckError
from servicekit.worker import hooks

IMPORTS = {
    "ServiceConfig": "from servicekit.app_config import ServiceConfig",
    "AppConfig": "from django.apps import AppConfig",
}


@pytest.fixture
def install(tmp_path, monkeypatch, settings):
    def install_shop(line, base="ServiceConfig"):
        (tmp_path / "shop").mkdir()
        (tmp_path / "shop/__init__.py").write_text("")
        (tmp_path / "shop/apps.py").write_text(f"{IMPORTS[base]}\nclass ShopConfig({base}):\n    name = 'shop'\n    {line}\n")
        monkeypatch.syspath_prepend(tmp_path)
        settings.INSTALLED_APPS = ["servicekit", "servicekit.service", "shop"]

    yield install_shop
    for module in ("shop", "shop.apps"):
        sys.modules.pop(module, None)


def test_django_chooses_the_subclass_and_not_the_imported_base_class(install):
    install("pass")
    assert type(apps.get_app_config("shop")).__name__ == "ShopConfig"


@pytest.mark.parametrize("base", IMPORTS)
def test_a_hook_is_a_function_or_a_dotted_path(install, base):
    install("after_restore = [dict, 'builtins.list']; metric_sources = (('empty', 'builtins.list'),); after_migrate = 1", base)
    assert run_checks(tags=["hooks"]) == []
    assert list(hooks.functions("after_restore")) == [dict, list]
    assert list(hooks.functions("after_purge")) == []


@pytest.mark.parametrize(
    ("line", "number", "words"),
    [
        ("worker_component = ()", "001", "Did you mean `worker_components`?"),
        ("pre_purge = ()", "001", "Did you mean `before_purge`?"),
        ("PROJECTION = None", "001", "Did you mean `projection`?"),
        ("after_purge = ('builtins.print')", "002", "needs a comma"),
        ("def after_purge(self, began): pass", "002", "Make it a tuple"),
        ("after_purge = (None,)", "002", "has None, which is not a function"),
        ("after_purge = ('math.pi',)", "002", "has 'math.pi', which is not a function"),
        ("metric_sources = (list,)", "002", "pairs of a name and a function"),
        ("projection = 'shop.consumers.PROJECTION'", "002", "Import a DocumentProjection"),
        ("after_purge = ('shop.erasing.forget',)", "003", "No module named 'shop.erasing'"),
        ("metric_sources = (('shop', 'shop.samples'),)", "003", "'shop.samples', which cannot be imported"),
    ],
)
def test_a_mistake_is_reported_with_its_class(install, line, number, words):
    install(line)
    (message,) = run_checks(tags=["hooks"])
    assert str(message).startswith(f"shop.apps.ShopConfig: (servicekit.E{number})")
    assert words in str(message)


def test_a_mistake_in_a_plain_app_config_is_only_a_warning(install):
    install("after_purges = ()", "AppConfig")
    call_command("check", "--tag", "hooks", stderr=(output := StringIO()))
    assert "(servicekit.W001) `after_purges` is not a hook" in output.getvalue()


@pytest.mark.parametrize("command", ["check --tag hooks", "worker", "all_in_one --port 1"])
def test_a_mistake_stops_the_check_and_a_worker_in_debug_mode(install, settings, command):
    install("worker_component = ()")
    settings.DEBUG = True
    with pytest.raises(SystemCheckError, match="Did you mean `worker_components`"):
        call_command(*command.split())
