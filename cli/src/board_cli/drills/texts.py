"""The progress messages of the drills, in Korean and English. Questions and explanations are in `board_lessons.drills`."""

from board_lessons.text import Text

# The cluster.
SILENT = Text("응답하는 브로커가 없습니다", "no broker answers")
ANSWERED = Text("브로커가 다시 응답합니다", "a broker answers again")
BROKER_STOPPED = Text("브로커 {broker}: 응답하지 않습니다", "broker {broker} does not answer")
BROKER_STARTED = Text("브로커 {broker}: 다시 응답합니다", "broker {broker} answers again")
CONTROLLER_CHANGED = Text("컨트롤러 {before} → {after}, 에포크 {epoch}", "controller {before} → {after}, epoch {epoch}")
LEADER_CHANGED = Text("리더 {before} → {after}: {partitions}", "leader {before} → {after}: {partitions}")
LEFT_ISR = Text(
    "브로커 {broker}: ISR에서 빠졌습니다 (지켜보는 파티션 중 {count}개)",
    "broker {broker} left the ISR (watched partitions: {count})",
)
JOINED_ISR = Text(
    "브로커 {broker}: ISR로 돌아왔습니다 (지켜보는 파티션 중 {count}개)",
    "broker {broker} is back in the ISR (watched partitions: {count})",
)
LOOK = Text("표를 보세요. {seconds:.0f}초 동안 이대로 둡니다", "look at the map: the drill waits for {seconds:.0f} s")
LAG = Text("그룹들이 아직 읽지 않은 레코드: {lag}개", "records that the groups have not read yet: {lag}")
BACK = Text("모든 복제본이 ISR에 있고, 그룹들도 다 따라왔습니다", "every replica is in the ISR, and the groups have caught up")

# Processes.
KILL = Text("{name} (pid {pid}): kill -9로 끝냅니다", "kill -9 of {name} (pid {pid})")
TERMINATE = Text("{name} (pid {pid}): SIGTERM을 보냅니다", "SIGTERM to {name} (pid {pid})")
SUSPEND = Text("{name} (pid {pid}): 멈춥니다 (SIGSTOP)", "stopping {name} (pid {pid}) with SIGSTOP")
RESUME = Text("{name}: 다시 움직입니다 (SIGCONT)", "{name} continues (SIGCONT)")
START = Text("{name}: 다시 켭니다", "{name} starts again")
TO_KAFKA = Text("{name}: Apache Kafka로 다시 켭니다", "{name} restarts as Apache Kafka")
BACK_FROM_KAFKA = Text("{name}: 이 프로젝트의 브로커로 다시 켭니다", "{name} restarts as a broker of this project")

# A broker that is added.
ADD_BROKER = Text("브로커 {broker}: 새로 켭니다", "starting a new broker, {broker}")
BROKER_SHARE = Text(
    "브로커 {broker}: 게시판 토픽의 복제본 {replicas}개, 그중 리더 {leaders}개",
    "broker {broker} has {replicas} replicas of the board's topics, and leads {leaders}",
)
REBALANCE = Text("tinykraft rebalance로 복제본을 재할당합니다", "tinykraft rebalance reassigns replicas")
REMOVE_BROKER = Text("브로커 {broker}: 다시 비우고 클러스터에서 뺍니다", "emptying broker {broker} again, and removing it")

# People who post meanwhile.
POSTS_MEANWHILE = Text(
    "그동안 쓴 글: {taken}개 받음, {refused}개 거절, {lost}개 잃음",
    "posts meanwhile: {taken} accepted, {refused} refused, {lost} lost",
)
RECORDS_MEANWHILE = Text(
    "그동안 쓴 레코드: {taken}개 받음, {refused}개 거절, {lost}개 잃음",
    "records meanwhile: {taken} acknowledged, {refused} refused, {lost} lost",
)
RATE = Text("1초에 받은 글: {rate:.1f}개", "posts accepted per second: {rate:.1f}")
EVENTS_WAIT = Text("받았지만 아직 전달되지 않은 글: {count}개", "posts accepted but not delivered yet: {count}")
NO_SUCCESSOR = Text(
    "{partition}: {seconds:.0f}초가 지나도 리더를 이어받는 브로커가 없습니다",
    "{partition}: no other broker leads it after {seconds:.0f} s",
)
SUCCESSOR_WRITES = Text("{partition}: 새 리더가 레코드를 받고 있습니다", "{partition}: the new leader takes records")
ONE_IS_AWAY = Text("먼저 한 대만 끄고 acks=all로 써 봅니다", "first, writes with acks=all while only one broker is down")
TWO_HANG = Text("이제 두 대를 멈추고 글을 씁니다", "now, posts while two brokers hang")
COORDINATOR_CHANGED = Text(
    "{group} 그룹의 코디네이터: {before} → {after}", "coordinator of the group {group}: {before} → {after}"
)

# Posts and their records.
POST_TAKEN = Text("글을 받았습니다: {milliseconds}ms", "the post was accepted: {milliseconds} ms")
POST_IN_THE_LOG = Text(
    "이벤트가 토픽으로 나갔습니다, {record}: {milliseconds}ms", "its event is sent, {record}: {milliseconds} ms"
)
GROUP_HAS_READ = Text(
    "{group} 그룹이 읽고 커밋했습니다: {milliseconds}ms", "the group {group} has committed it: {milliseconds} ms"
)
POST_TO_COMMENT_ON = Text("먼저 댓글을 달 글을 하나 썼습니다", "first, a post to comment on is written")
COMMENT_TAKEN = Text("댓글 하나를 썼습니다", "a comment is written")
RECORD = Text("{record}: {type}", "{record}: {type}")
POSTS_IN_PARTITION = Text("파티션 {partition}: 새 글 {count}개", "partition {partition}, new posts: {count}")
LIKES_TAKEN = Text("글 A와 B에 번갈아 좋아요를 {count}번 눌렀습니다", "A and B were liked in turn, {count} times together")
DELETE_POSTS = Text("훈련에서 쓴 글을 삭제합니다", "deleting the posts of the drill")
POSTS_TO_DELETE = Text("아직 삭제할 글: {count}개", "posts still to delete: {count}")
POSTS_MAY_REMAIN = Text(
    "실습용 글이 /b/drills에 남아 있을 수 있습니다. 삭제하는 명령: {program} drill one-post",
    "practice posts may remain at /b/drills; to delete them, run {program} drill one-post",
)
STILL_RUNNING = Text("훈련이 진행 중입니다", "the drill is still running")
STILL_THERE = Text("{record}: 삭제한 뒤에도 그대로 있습니다", "{record} is unchanged after the deletion")

# Consumers.
POSTS_TAKEN = Text("글 {taken}개를 받았고 {refused}개를 거절했습니다", "{taken} posts were accepted, {refused} refused")
GROUP_LAG = Text("{group} 그룹의 랙: {lag}", "lag of the group {group}: {lag}")
GROUP_HAS_READ_POSTS = Text("{group} 그룹이 그중 {count}개를 읽었습니다", "the group {group} has read {count} of them")
GROUP_STANDS = Text(
    "파티션 {partition}: {group} 그룹이 커밋한 오프셋 {committed}, 끝 오프셋 {end}",
    "partition {partition}: the group {group} has committed {committed}, the end is {end}",
)
GROUP_CONTINUES = Text(
    "파티션 {partition}: {group} 그룹이 이어서 읽는 오프셋 {offset}",
    "partition {partition}: the group {group} continues at {offset}",
)
NEWCOMER_BEGINS = Text(
    "파티션 {partition}: 그룹 이름만 아는 새 컨슈머가 처음 읽은 오프셋 {offset}",
    "partition {partition}: a new consumer that knows only the group's name begins at {offset}",
)
SHOWN_MEANWHILE = Text(
    "{group}: 그동안 쓴 글 {count}개가 보통 {seconds:.2f}초 만에 나왔습니다",
    "{group} showed {count} posts meanwhile, typically after {seconds:.2f} s",
)
SHARES = Text("맡은 파티션의 수: {shares}", "number of partitions: {shares}")
ONLY_CLASSIC = Text(
    "이 클러스터는 group.protocol=consumer를 지원하지 않아 classic만 측정합니다",
    "this cluster does not offer group.protocol=consumer, so only classic is measured",
)
FOURTH_JOINS = Text(
    "파티션마다 {milliseconds}ms에 하나씩 레코드를 쓰는 동안 네 번째 컨슈머가 들어옵니다",
    "the fourth consumer joins, while each partition gets a record every {milliseconds} ms",
)
PAUSED = Text(
    "{protocol} 프로토콜: 먼저 있던 컨슈머가 내놓은 파티션 {revoked}개, 레코드 사이의 가장 긴 간격 {milliseconds}ms",
    "{protocol} protocol: the others gave up {revoked} partitions; their longest time between two records: {milliseconds} ms",
)
RECORDS_READ = Text("레코드 {written}개를 쓰고 나누어 읽었습니다: {read}", "{written} records were written and read: {read}")

# Producers.
ONE_ADDRESS = Text(
    "클라이언트가 아는 주소: {address}, 쓸 파티션: {partition}, 그 리더: 브로커 {leader}",
    "a client that knows only {address} writes to {partition}, which broker {leader} leads",
)
ADDRESSES_LEARNED = Text("그 브로커가 알려 준 브로커: {brokers}", "that broker has named the brokers {brokers}")
WRITTEN = Text("브로커 {leader}: 레코드를 받았습니다, {milliseconds}ms", "written to broker {leader}: {milliseconds} ms")
RECORD_WRITTEN = Text('{topic} 토픽에 쓴 레코드: "{value}"', 'written to {topic}: "{value}"')
COPY_FOUND = Text("브로커 {broker}: 파일에 레코드가 있습니다, {path}", "broker {broker} has it in {path}")
THREE_WRITES = Text(
    "{partition}: 세 가지 acks로 동시에 쓰고 기다립니다", "{partition}: waiting for three writes, one for each acks"
)
NOT_WAITED = Text("acks=0: 응답을 기다리지 않음", "acks=0: does not wait for an answer")
ACKNOWLEDGED = Text("acks={acks}: {seconds:.3f}초 만에 응답", "acks={acks}: answered after {seconds:.3f} s")
NOT_ACKNOWLEDGED = Text("acks={acks}: {seconds:.0f}초가 지나도 응답이 없습니다", "acks={acks}: no answer after {seconds:.0f} s")

# Transactions.
ORDERS_WRITTEN = Text(
    "워커: 트랜잭션으로 주문 {orders} 쓰기, 아직 커밋하지 않았습니다",
    "a worker has written the orders {orders} in a transaction, and has not committed",
)
PLAIN_WRITTEN = Text("다른 프로듀서: 트랜잭션 없이 {value} 쓰기", "another producer writes {value} without a transaction")
WORKER_REPLACED = Text(
    "같은 transactional.id로 새 워커가 시작합니다. 열려 있던 트랜잭션은 중단됩니다",
    "a new worker begins with the same transactional.id, which aborts the open transaction",
)
ORDERS_COMMITTED = Text(
    "새 워커: 주문 {orders} 다시 쓰고 커밋했습니다", "the new worker has written {orders} again, and committed"
)
STABLE = Text("마지막 안정 오프셋(LSO) {stable}, 끝 오프셋 {end}", "last stable offset {stable}, end offset {end}")
READER_SAW = Text("{isolation} 컨슈머가 읽은 것: {values}", "the reader with {isolation} saw: {values}")

# Tasks.
WORKERS_START = Text("Celery 워커 둘을 켭니다. 큐: {queue}", "two Celery workers start on the queue {queue}")
TASK_SENT = Text("{steps}단계짜리 태스크 하나를 보냈습니다", "one task of {steps} steps is sent")
TASK_STEP = Text("{name}: {step}단계 (전달 횟수 {deliveries})", "{name}: step {step} (delivery {deliveries})")
