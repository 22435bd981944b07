"""Lists the rejected records of a request's batches in its Produce response (KIP-467), within bounds (ADR 0170).

`log.validation` bounds the list of each batch by the size of that batch. This file bounds the lists of all batches together,
because a response is encoded in one step of the event loop, and stays in memory until its client has read it.
"""

from tinykraft_wire.protocol.messages.produce import BatchIndexAndErrorMessage, PartitionProduceResponse

from tinykraft.clock.slices import Steps
from tinykraft.log.validation import RECORD_ERRORS_MAX, TOO_MANY_TO_LIST, RecordError

# Only this many records of a response have a message of their own, which is up to twenty times as large as the rest of the entry.
# For the others, clients report the partition's error.
MESSAGES_MAX = 20_000
ERRORS_PER_STEP = 2000


def list_record_errors(result: PartitionProduceResponse, errors: list[RecordError], listed: int) -> Steps[int]:
    """Add all of a batch's `errors` to its result, or none if the response has no room for all.

    `listed` is the number of records that the response lists so far. Returns that number afterwards.
    """
    if listed + len(errors) > RECORD_ERRORS_MAX:
        result.error_message = f"{result.error_message}; {TOO_MANY_TO_LIST}"
        return listed
    for error in errors:
        message = error.message if listed < MESSAGES_MAX else None
        result.record_errors.append(BatchIndexAndErrorMessage(batch_index=error.batch_index, batch_index_error_message=message))
        listed += 1
        if listed % ERRORS_PER_STEP == 0:
            yield
    return listed
