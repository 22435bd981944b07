"""Korean and English texts of the drills (experiments) about what consumers see of an uncommitted transaction."""

from board_lessons.drill import ORDERS, Drill
from board_lessons.text import Text

CREATE = "kafka-topics.sh --bootstrap-server {broker} --create --if-not-exists --topic my-orders --partitions 1"
# A record a second, all in one transaction.
WORKER = (
    "kafka-producer-perf-test.sh --bootstrap-server {broker} --topic my-orders --payload-monotonic --throughput 1 "
    "--transactional-id my-worker --transaction-duration-ms 600000 --command-property transaction.timeout.ms=600000 --num-records"
)
OPEN = "kafka-transactions.sh --bootstrap-server {broker} describe --transactional-id my-worker"
READ = (
    "for level in read_uncommitted read_committed; do echo $level; kafka-console-consumer.sh --bootstrap-server {broker} "
    "--topic my-orders --partition 0 --offset earliest --timeout-ms 5000 --isolation-level $level; done"
)

# `claim` indexes the expected answer; `why` explains that result, `otherwise` any other. `kafka` is the same as shell commands.
DRILLS = (
    Drill(
        name="worker-dies",
        title=Text("트랜잭션 도중에 워커가 죽으면", "A worker dies in a transaction"),
        question=Text(
            "워커가 트랜잭션으로 주문 A, B, C를 쓰고, 커밋하기 전에 죽습니다. 새 워커가 같은 주문을 다시 쓰고 커밋합니다. "
            "isolation.level=read_committed인 컨슈머는 주문을 몇 개 읽을까요?",
            "A worker writes the orders A, B and C in a transaction, and dies before it commits. A new worker writes them again "
            "and commits. How many orders does a consumer with isolation.level=read_committed read?",
        ),
        answers=(
            Text("여섯 개: 로그에 있는 것 모두", "Six: all that are in the log"),
            Text("세 개: 주문마다 한 번씩", "Three: each order once"),
            Text("하나도 못 읽는다: 죽은 워커를 계속 기다린다", "None: it keeps waiting for the dead worker"),
        ),
        claim=1,
        button=Text("트랜잭션 도중에 워커 끄기", "Kill a worker in its transaction"),
        seconds=20,
        why=Text(
            "트랜잭션이 열려 있는 동안 마지막 안정 오프셋(LSO)은 그 첫 레코드에 머물고, read_committed는 그 뒤에 트랜잭션 없이 "
            "쓴 레코드 x도 읽지 못합니다. 같은 transactional.id로 새 워커가 시작하자 코디네이터가 중단 마커를 썼고 LSO가 "
            "움직였는데, 새 워커가 없었다면 transaction.timeout.ms가 지난 뒤에 그렇게 됩니다. 중단된 레코드는 로그에 남아 "
            "read_uncommitted는 주문을 두 번씩 읽고, read_committed는 건너뜁니다.",
            "While the transaction was open, the last stable offset (LSO) stayed at its first record, and read_committed did not "
            "even get x, which was written later without a transaction. When a new worker began with the same transactional.id, "
            "the coordinator wrote an abort marker and the LSO moved, as it does without one after transaction.timeout.ms. "
            "Aborted records stay in the log: read_uncommitted reads each order twice, and read_committed skips them.",
        ),
        otherwise=Text(
            "read_committed가 중단된 레코드나 열린 트랜잭션의 레코드를 읽었거나, LSO가 머물러야 할 곳에 있지 않았습니다. "
            f"다른 프로듀서가 {ORDERS}에 쓰고 있을 수도 있습니다. 콘솔의 트랜잭션 페이지에서 열린 트랜잭션을 볼 수 있습니다.",
            "read_committed got records of an aborted or open transaction, or the LSO was not where it should be. Another "
            f"producer may be writing to {ORDERS}. The console shows which transactions are open.",
        ),
        code="broker/src/tinykraft/log/partition_log.py:PartitionLog.last_stable_offset",
        kafka=(CREATE, f"timeout -s KILL 15 {WORKER} 100", OPEN, READ, f"{WORKER} 3", READ),
        topics=(ORDERS,),
    ),
)
