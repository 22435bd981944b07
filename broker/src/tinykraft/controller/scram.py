"""Decides changes to SCRAM credentials (KIP-554), as Kafka's ``ScramControlManager`` does.

The request carries a salted password, which is enough to log in. The metadata record holds only keys derived from it.
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from tinykraft_wire.protocol.messages.metadata_records import RemoveUserScramCredentialRecord, UserScramCredentialRecord

from tinykraft.controller.context import DecisionContext
from tinykraft.core import Result
from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.image import MetadataImage

# The metadata version 3.5-IV2.
SCRAM_SINCE = 11
# The limit that Kafka's controller has on the records of one request.
CHANGES_MAX = 10_000
SALT_BYTES_MAX = 1024
Change = ScramCredentialDeletion | ScramCredentialUpsertion


def alter_credentials(
    request: AlterUserScramCredentialsRequest, context: DecisionContext
) -> Result[Record, AlterUserScramCredentialsResponse]:
    """Return the response and the metadata records to append. Each user's change succeeds or fails on its own."""
    changes: list[Change] = [*request.deletions, *request.upsertions]
    if len(changes) > CHANGES_MAX:
        error = KafkaError(ErrorCode.POLICY_VIOLATION, f"A request may alter at most {CHANGES_MAX} credentials")
        return Result(refuse_alter(request, error))
    outcomes: dict[str, Record | KafkaError] = {}
    for change in changes:
        if change.name not in outcomes:
            outcomes[change.name] = _decide(change, context.image)
        elif not isinstance(outcomes[change.name], KafkaError):
            text = "A user credential cannot be altered twice in the same request"
            outcomes[change.name] = KafkaError(ErrorCode.DUPLICATE_RESOURCE, text)
    results = [_result(name, outcome if isinstance(outcome, KafkaError) else None) for name, outcome in outcomes.items()]
    records = [outcome for outcome in outcomes.values() if isinstance(outcome, Record)]
    return Result(AlterUserScramCredentialsResponse(results=results), records)


def refuse_alter(request: AlterUserScramCredentialsRequest, error: KafkaError) -> AlterUserScramCredentialsResponse:
    changes: list[Change] = [*request.deletions, *request.upsertions]
    return AlterUserScramCredentialsResponse(
        results=[_result(name, error) for name in sorted({change.name for change in changes})]
    )


def record_of(change: Change) -> Record:
    """Return the metadata record for one change. Raises KafkaError if its name, mechanism or credential is invalid."""
    from tinykraft_wire.client.scram import ITERATIONS_MAX, ITERATIONS_MIN, SCRAMS_BY_CODE  # noqa: PLC0415 - it loads hashes

    if not change.name:
        raise KafkaError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty")
    scram = SCRAMS_BY_CODE.get(change.mechanism)
    if scram is None:
        raise KafkaError(ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism")
    if isinstance(change, ScramCredentialDeletion):
        return RemoveUserScramCredentialRecord(name=change.name, mechanism=change.mechanism)
    if not ITERATIONS_MIN <= change.iterations <= ITERATIONS_MAX:
        raise KafkaError(
            ErrorCode.UNACCEPTABLE_CREDENTIAL, f"Too {'few' if change.iterations < ITERATIONS_MIN else 'many'} iterations"
        )
    if not change.salted_password or len(change.salt) > SALT_BYTES_MAX:
        raise KafkaError(ErrorCode.UNACCEPTABLE_CREDENTIAL, f"The password is empty, or its salt exceeds {SALT_BYTES_MAX} bytes")
    salted = bytes(change.salted_password)
    return UserScramCredentialRecord(
        name=change.name,
        mechanism=change.mechanism,
        salt=bytes(change.salt),
        stored_key=scram.stored_key(salted),
        server_key=scram.server_key(salted),
        iterations=change.iterations,
    )


def _decide(change: Change, image: MetadataImage) -> Record | KafkaError:
    if metadata_version(image) < SCRAM_SINCE:
        return KafkaError(ErrorCode.UNSUPPORTED_VERSION, "The current metadata.version does not support SCRAM")
    try:
        record = record_of(change)
    except KafkaError as error:
        return error
    if isinstance(change, ScramCredentialDeletion) and (change.name, change.mechanism) not in image.scram:
        return KafkaError(ErrorCode.RESOURCE_NOT_FOUND, "Attempt to delete a user credential that does not exist")
    return record


def _result(name: str, error: KafkaError | None) -> AlterUserScramCredentialsResult:
    if error is None:
        return AlterUserScramCredentialsResult(user=name, error_message=None)
    return AlterUserScramCredentialsResult(user=name, error_code=error.code, error_message=error.message)
