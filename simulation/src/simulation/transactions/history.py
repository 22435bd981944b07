"""Records every Kafka transaction of a simulation run and how it was seen to end, and checks these invariants:

- a transaction is atomic: acknowledgements, readers, offsets and every replica agree on whether it committed
- it is committed only after its worker has asked for that
- no input is in two committed transactions, and no output has two offsets
- nothing is accepted or committed that a producer sends after it was fenced, that is, after a successor got a newer epoch
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from simulation.oracle import InvariantBroken

# Every output and every committed offset begins with the name of its transaction.
NAME = re.compile(rb"txn-(\d+):")
Place = tuple[str, int]  # a topic and the index of a partition


class Identity(NamedTuple):
    producer_id: int
    epoch: int


@dataclass
class Output:
    """One record of a transaction. `is_fenced`: it was first sent by a producer that was already fenced."""

    place: Place
    key: bytes
    value: bytes
    offset: int | None = None
    is_fenced: bool = False


@dataclass
class Transaction:
    """One transaction. `inputs` has offsets by partition. `committed` is None until `witness` first observes the outcome."""

    name: str
    inputs: Mapping[int, range]  # the consumed records that the transaction processes
    outputs: dict[bytes, Output] = field(default_factory=dict)  # the records that it writes, by value
    commit_asked: bool = False
    committed: bool | None = None
    witness: str = ""

    def add(self, place: Place, key: bytes, what: str) -> Output:
        output = Output(place, key, f"{self.name}:{what}".encode())
        self.outputs[output.value] = output
        return output


class History:
    """All transactions of a run. Its methods raise InvariantBroken on a contradiction."""

    def __init__(self) -> None:
        self.transactions: list[Transaction] = []
        self.event_counts: Counter[str] = Counter()
        # The committed transaction of each input, by partition and offset.
        self.processed: dict[tuple[int, int], Transaction] = {}
        self._epochs: dict[int, int] = {}  # the newest epoch of each producer id

    def begin(self, inputs: Mapping[int, range]) -> Transaction:
        self.transactions.append(Transaction(f"txn-{len(self.transactions)}", inputs))
        return self.transactions[-1]

    def named_in(self, data: bytes) -> Transaction:  # the transaction whose name is in a record value or offset metadata
        name_match = NAME.search(data)
        if name_match is None:
            raise InvariantBroken(f"no transaction has written {data!r}")
        return self.transactions[int(name_match[1])]

    def identified(self, identity: Identity) -> None:
        """Record that a coordinator has given out a producer epoch, which fences all earlier ones."""
        self._epochs[identity.producer_id] = max(identity.epoch, self._epochs.get(identity.producer_id, 0))

    def is_fenced(self, identity: Identity) -> bool:
        return identity.epoch < self._epochs[identity.producer_id]

    def ended(self, transaction: Transaction, *, committed: bool, witness: str) -> None:
        """Record that `witness`, a client or a disk, has observed the outcome of a transaction."""
        observation = f"{transaction.name} is {'committed' if committed else 'aborted'} for {witness}"
        if transaction.committed not in (None, committed):
            raise InvariantBroken(f"{observation}, and {'aborted' if committed else 'committed'} for {transaction.witness}")
        if committed and not transaction.commit_asked:
            raise InvariantBroken(f"{observation}, but its worker has not asked for a commit")
        if transaction.committed is not None:
            return
        transaction.committed, transaction.witness = committed, witness
        self.event_counts["transaction committed" if committed else "transaction aborted"] += 1
        for index, offsets in transaction.inputs.items() if committed else ():
            for offset in offsets:
                processor = self.processed.setdefault((index, offset), transaction)
                if processor is not transaction:
                    raise InvariantBroken(
                        f"input {offset} of partition {index} is processed twice: by {processor.name} and {transaction.name}"
                    )

    def stored(self, value: bytes, offset: int) -> Transaction:
        """Record that an output is at an offset below the high watermark, and return its transaction."""
        transaction = self.named_in(value)
        output = transaction.outputs[value]
        if output.is_fenced:
            raise InvariantBroken(f"a fenced producer has written {value!r}")
        if output.offset not in (None, offset):
            raise InvariantBroken(f"{value!r} stands at {output.offset} and again at {offset}")
        output.offset = offset
        return transaction

    def committed_offset(self, index: int) -> int:
        """The offset after the last input of a partition that is known to be processed."""
        return max((offset + 1 for partition, offset in self.processed if partition == index), default=0)

    def outputs_in(self, place: Place) -> Iterator[tuple[Transaction, Output]]:
        for transaction in self.transactions:
            yield from ((transaction, output) for output in transaction.outputs.values() if output.place == place)
