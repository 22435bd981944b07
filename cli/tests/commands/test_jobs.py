"""Tests that `board jobs` extracts a readable cause from the standard error of a failed command.

`board jobs` queues the services' periodic jobs through a Django management command, whose errors begin with "CommandError".
"""

import pytest
from board_cli.commands import jobs

KAFKA = 'CommandError: KafkaError{code=_TRANSPORT,val=-195,str="Failed to get metadata: Local: Broker transport failure"}'


@pytest.mark.parametrize(
    ("errors", "why"),
    [
        (KAFKA, "no broker took the jobs: Failed to get metadata: Local: Broker transport failure; see ./board status"),
        ("a warning\nCommandError: article has no periodic jobs\n", "article has no periodic jobs"),
        ("", "it ended without output"),
    ],
)
def test_readable_cause_is_extracted_from_standard_error(errors: str, why: str) -> None:
    assert jobs._why(errors) == why
