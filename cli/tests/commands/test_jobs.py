"""Why the jobs could not be started is said in words."""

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
def test_the_reason_is_a_sentence(errors: str, why: str) -> None:
    assert jobs._why(errors) == why
