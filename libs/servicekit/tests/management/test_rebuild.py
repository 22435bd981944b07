"""Tests the error of `manage.py rebuild` without a projection. `consuming/test_rebuild.py` tests the rebuild itself.

A projection is a read model that a service builds from events. The suite runs on `sample_service`, which has none.
"""

import pytest
from django.core.management import CommandError, call_command


def test_rebuild_command_fails_for_a_service_without_a_projection() -> None:
    with pytest.raises(CommandError, match="sample_service has no projection"):
        call_command("rebuild")
