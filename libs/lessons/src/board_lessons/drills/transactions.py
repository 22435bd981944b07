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
        background=Text(
            "Kafka의 트랜잭션은 여러 번의 쓰기를 하나로 묶고, 커밋(확정)이나 중단(취소)으로 끝납니다. 컨슈머는 isolation.level "
            "설정으로 read_uncommitted나 read_committed 모드를 고릅니다. 여기서 워커는 주문을 토픽에 쓰는 프로그램입니다.",
            "A Kafka transaction groups several writes, and ends when it is committed or aborted. With the setting "
            "isolation.level, a consumer chooses the mode read_uncommitted or read_committed. The worker here is a program that "
            "writes orders to a topic.",
        ),
        question=Text(
            "워커가 트랜잭션으로 주문 A, B, C를 쓰고, 커밋하기 전에 죽습니다. 다른 프로듀서가 주문이 아닌 레코드 x를 트랜잭션 "
            "없이 씁니다. 새 워커가 같은 주문을 다시 쓰고 커밋합니다. "
            "isolation.level=read_committed인 컨슈머는 주문을 몇 개 읽을까요?",
            "A worker writes the orders A, B and C in a transaction, and dies before it commits. Another producer writes x, "
            "which is not an order, without a transaction. A new worker writes the orders again and commits. "
            "How many orders does a consumer with isolation.level=read_committed read?",
        ),
        answers=(
            Text("여섯 개: 로그에 있는 것 모두", "Six: all that are in the log"),
            Text("세 개: 주문마다 한 번씩", "Three: each order once"),
            Text("하나도 못 읽는다: 죽은 워커를 계속 기다린다", "None: it keeps waiting for the dead worker"),
        ),
        claim=1,
        button=Text("트랜잭션 도중에 워커 강제 종료", "Kill a worker during its transaction"),
        seconds=20,
        why=Text(
            "새 워커가 시작하자 죽은 워커의 트랜잭션이 중단되었습니다. 중단된 레코드는 로그에 남지만 read_committed는 "
            "건너뛰므로, x와 세 주문을 한 번씩만 읽었습니다. 트랜잭션이 열려 있는 동안에는 그 첫 레코드, 곧 마지막 안정 "
            "오프셋(LSO)에서 기다렸고, 그 뒤의 x도 읽지 못했습니다.",
            "When the new worker started, the dead worker's transaction was aborted. Aborted records stay in the log, but "
            "read_committed skips them, so it read x and then each order once. While the transaction was open, it waited at "
            "its first record, the last stable offset (LSO), which held back x too.",
        ),
        details=Text(
            "LSO 뒤에 있는 레코드는 트랜잭션 없이 쓴 x라도 기다려야 합니다. 브로커는 transactional.id가 같은 것을 보고 새 "
            "워커가 이전 워커를 대신한다는 것을 압니다. 그러면 중단을 표시하는 레코드(마커)를 쓰고, LSO가 다시 움직입니다. 새 "
            "워커가 없으면 transaction.timeout.ms가 지난 뒤에 중단됩니다. read_uncommitted는 기다리지도 건너뛰지도 않아서 "
            "주문을 두 번씩 읽습니다.",
            "Every record after the LSO has to wait, even x, which was written without a transaction. The broker recognizes the "
            "new worker as the old one's successor by its transactional.id. It then writes a record that marks the abort, and "
            "the LSO moves on. Without a new worker, the transaction is aborted after transaction.timeout.ms. read_uncommitted "
            "neither waits nor skips, so it reads each order twice.",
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
