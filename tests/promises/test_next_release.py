"""Tests that `./board release` can list the names of this checkout. Its own tests run in a repository without services."""

import json
import sys
from pathlib import Path

import pytest
from promises import names

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.full
def test_every_wsgi_application_is_recorded_already_or_by_the_next_release(capsys):
    names.main(ROOT, sys.executable)
    added = json.loads(capsys.readouterr().out)
    lists = [*names.released().values(), *added.values()]
    recorded = {module for modules in lists for module, listed in modules.items() if "application" in listed}
    expected = {f"{path.parent.name}.wsgi" for path in ROOT.glob("services/*/src/*/wsgi.py")}
    assert "article.wsgi" in expected
    assert expected <= recorded
