"""The progress messages of the drills, in Korean and English. Questions and explanations are in `board_lessons.drills`.

In Korean a noun follows each placeholder, because the right particle depends on the value.
"""

from board_lessons.text import Text

# The cluster.
SILENT = Text("응답하는 브로커가 없습니다", "no broker answers")
ANSWERED = Text("브로커가 다시 응답합니다", "a broker answers again")
BROKER_STOPPED = Text("{broker}번 브로커가 응답하지 않습니다", "broker {broker} does not answer")
BROKER_STARTED = Text("{broker}번 브로커가 다시 응답합니다", "broker {broker} answers again")
CONTROLLER_CHANGED = Text(
    "활성 컨트롤러가 {before}번에서 {after}번으로 바뀌었습니다 (에포크 {epoch})",
    "controller {after} takes over from controller {before} (epoch {epoch})",
)
LEADER_CHANGED = Text(
    "{partitions}의 리더가 {before}번 브로커에서 {after}번 브로커로 바뀌었습니다",
    "broker {after} takes over from broker {before} as the leader of {partitions}",
)
LEADER_LOST = Text("{partitions}에 리더가 없습니다", "no broker leads {partitions}")
LEADER_ELECTED = Text("{after}번 브로커가 {partitions}의 리더가 되었습니다", "broker {after} becomes the leader of {partitions}")
LEFT_ISR = Text("{broker}번 브로커가 파티션 {count}개의 ISR에서 빠졌습니다", "broker {broker} left the ISR (partitions: {count})")
JOINED_ISR = Text(
    "{broker}번 브로커가 파티션 {count}개의 ISR로 돌아왔습니다", "broker {broker} is back in the ISR (partitions: {count})"
)
LOOK = Text(
    "살펴볼 수 있도록 {seconds:.0f}초 동안 이대로 둡니다", "waiting for {seconds:.0f} s, so that you can look at this state"
)
LAG = Text(
    "컨슈머 그룹들이 아직 커밋하지 않은 레코드가 {lag}개 있습니다", "records that the groups have not committed yet: {lag}"
)
IN_SYNC = Text("모든 복제본이 동기화되어 있습니다", "every replica is in sync")
BACK = Text(
    "모든 복제본이 동기화되었고, 컨슈머 그룹들도 밀린 레코드를 다 읽었습니다",
    "every replica is in sync, and the consumer groups have caught up",
)

# Processes.
KILL = Text("{name} 프로세스를 강제 종료합니다 (kill -9)", "killing {name} (kill -9)")
TERMINATE = Text("{name} 프로세스를 정상 종료합니다 (SIGTERM)", "shutting down {name} (SIGTERM)")
SUSPEND = Text("{name} 프로세스를 일시 정지합니다 (SIGSTOP)", "pausing {name} (SIGSTOP)")
RESUME = Text("{name} 프로세스를 재개합니다 (SIGCONT)", "resuming {name} (SIGCONT)")
START = Text("{name} 프로세스를 다시 시작합니다", "starting {name} again")
TO_KAFKA = Text("{name} 프로세스를 Apache Kafka로 다시 시작합니다", "restarting {name} as Apache Kafka")
BACK_FROM_KAFKA = Text("{name} 프로세스를 이 프로젝트의 브로커로 다시 시작합니다", "restarting {name} as this project's broker")

# A broker that is added.
ADD_BROKER = Text("{broker}번 브로커를 새로 시작합니다", "adding broker {broker}")
BROKER_SHARE = Text(
    "{broker}번 브로커에는 게시판 토픽의 복제본이 {replicas}개 있고, 그중 {leaders}개가 리더입니다",
    "broker {broker} has {replicas} replicas of the board's topics, and leads {leaders}",
)
REBALANCE = Text("복제본을 재할당합니다 (tinykraft rebalance)", "reassigning replicas (tinykraft rebalance)")
REMOVE_BROKER = Text(
    "{broker}번 브로커의 복제본을 다른 브로커로 옮기고, 이 브로커를 클러스터에서 제거합니다",
    "moving the replicas off broker {broker}, and removing it from the cluster",
)

# People who post meanwhile.
POSTS_MEANWHILE = Text(
    "그동안 쓴 글은 저장 {taken}개, 거절 {refused}개, 유실 {lost}개입니다",
    "posts written meanwhile: {taken} accepted, {refused} refused, {lost} lost",
)
RECORDS_MEANWHILE = Text(
    "그동안 응답받은 레코드는 {taken}개이고, 거절 {refused}개, 유실 {lost}개입니다",
    "records written meanwhile: {taken} acknowledged, {refused} refused, {lost} lost",
)
RATE = Text("1초에 글 {rate:.1f}개를 저장했습니다", "the board accepted {rate:.1f} posts per second")
EVENTS_WAIT = Text(
    "저장되었지만 아직 목록에 나오지 않는 글이 {count}개 있습니다", "posts that are saved but not listed yet: {count}"
)
NO_SUCCESSOR = Text(
    "{seconds:.0f}초가 지나도 {partition}의 리더를 이어받는 브로커가 없습니다",
    "no other broker leads {partition} after {seconds:.0f} s",
)
SUCCESSOR_WRITES = Text("{partition}의 새 리더가 레코드를 받고 있습니다", "the new leader of {partition} accepts records")
ONE_IS_AWAY = Text(
    "먼저 브로커 한 대를 강제 종료하고 acks=all로 써 봅니다", "first, writing with acks=all while one broker is down"
)
TWO_HANG = Text("이제 브로커 두 대를 일시 정지하고 글을 씁니다", "next, posting while two brokers are paused")
COORDINATOR_CHANGED = Text(
    "{group} 그룹의 코디네이터가 {before}번 브로커에서 {after}번 브로커로 바뀌었습니다",
    "broker {after} has taken over from broker {before} as the coordinator of the group {group}",
)

# Posts and their records.
POST_TAKEN = Text("글이 {milliseconds}ms 만에 저장되었습니다", "the post was saved after {milliseconds} ms")
POST_IN_THE_LOG = Text(
    "글의 이벤트를 {milliseconds}ms 만에 {record.topic}-{record.partition} 파티션으로 보냈습니다 (오프셋 {record.offset})",
    "its event was sent to {record.topic}-{record.partition} after {milliseconds} ms, and has the offset {record.offset}",
)
GROUP_HAS_READ = Text(
    "{group} 그룹이 {milliseconds}ms 안에 이벤트를 읽었습니다", "the group {group} read the event within {milliseconds} ms"
)
POST_TO_COMMENT_ON = Text("먼저 댓글을 달 글을 하나 썼습니다", "wrote a post to comment on")
COMMENT_TAKEN = Text("댓글을 하나 썼습니다", "wrote a comment")
RECORD = Text(
    "{record.topic}-{record.partition} 파티션의 오프셋 {record.offset}에 {type} 이벤트가 있습니다",
    "{record.topic}-{record.partition} has the event {type} at offset {record.offset}",
)
POSTS_IN_PARTITION = Text("{partition} 파티션에 새 글 {count}개가 들어갔습니다", "{partition} got {count} of the new posts")
LIKES_TAKEN = Text(
    "글 A와 B에 번갈아 좋아요를 모두 {count}번 눌렀습니다", "liked the posts A and B in turn, {count} times in total"
)
DELETE_POSTS = Text("실습용 글을 삭제합니다", "deleting the posts of the drill")
STILL_THERE = Text(
    "글을 삭제한 뒤에도 오프셋 {record.offset}의 레코드는 그대로 있습니다",
    "the post is deleted, but the record at offset {record.offset} is unchanged",
)
POSTS_TO_DELETE = Text("아직 삭제할 글: {count}개", "posts still to delete: {count}")
POSTS_MAY_REMAIN = Text(
    "실습용 글이 /b/drills에 남아 있을 수 있습니다. 삭제하는 명령: {program} drill one-post",
    "practice posts may remain at /b/drills; to delete them, run {program} drill one-post",
)
STILL_RUNNING = Text("훈련이 진행 중입니다", "the drill is still running")

# Consumers.
POSTS_TAKEN = Text("글 {taken}개가 저장되고 {refused}개가 거절되었습니다", "{taken} posts were accepted, and {refused} refused")
GROUP_LAG = Text(
    "{group} 그룹이 아직 커밋하지 않은 레코드(랙)는 {lag}개입니다",
    "records that the group {group} has not committed yet (its lag): {lag}",
)
GROUP_HAS_READ_POSTS = Text("{group} 그룹이 그 글 중 {count}개를 읽었습니다", "the group {group} has read {count} of these posts")
GROUP_STANDS = Text(
    "{partition}에서 {group} 그룹이 커밋한 오프셋은 {committed}, 끝 오프셋은 {end}입니다",
    "in {partition}, the group {group} has committed offset {committed}, and the end offset is {end}",
)
GROUP_CONTINUES = Text(
    "{group} 그룹이 {partition}의 오프셋 {offset}부터 이어서 읽습니다",
    "the group {group} continues at offset {offset} of {partition}",
)
NEWCOMER_BEGINS = Text(
    "그룹 이름만 아는 새 컨슈머가 {partition}의 오프셋 {offset}부터 읽습니다",
    "a new consumer that knows only the group's name begins at offset {offset} of {partition}",
)
SHOWN_MEANWHILE = Text(
    "그동안 쓴 글 {count}개가 보통 {seconds:.2f}초 만에 {group}의 목록에 나왔습니다",
    "meanwhile {group} listed {count} new posts, typically after {seconds:.2f} s",
)
SHARES = Text("컨슈머별로 맡은 파티션 수는 {shares}입니다", "partitions per consumer: {shares}")
ONLY_CLASSIC = Text(
    "이 클러스터는 group.protocol=consumer를 지원하지 않아 classic만 측정합니다",
    "this cluster does not support group.protocol=consumer, so only classic is measured",
)
FOURTH_JOINS = Text(
    "파티션마다 {milliseconds}ms에 하나씩 레코드를 쓰는 동안 네 번째 컨슈머가 들어옵니다",
    "the fourth consumer joins, while each partition gets a record every {milliseconds} ms",
)
PAUSED = Text(
    "{protocol} 프로토콜에서는 기존 컨슈머들이 파티션 {revoked}개를 반납했고, 다음 레코드를 최대 {milliseconds}ms 기다렸습니다",
    "with the {protocol} protocol, the other three gave up {revoked} partitions, and waited up to {milliseconds} ms for a record",
)
RECORDS_READ = Text(
    "레코드 {written}개를 컨슈머들이 {read}개로 나누어 읽었습니다", "wrote {written} records, of which the consumers read {read}"
)

# Producers.
ONE_ADDRESS = Text(
    "{address} 주소만 아는 클라이언트가 {partition} 파티션에 씁니다. 이 파티션의 리더는 {leader}번 브로커입니다",
    "a client that knows only {address} writes to {partition}, which broker {leader} leads",
)
ADDRESSES_LEARNED = Text(
    "그 주소의 브로커가 {brokers}번 브로커의 주소를 알려 주었습니다",
    "the broker at that address returned the addresses of the brokers {brokers}",
)
WRITTEN = Text(
    "{leader}번 브로커가 {milliseconds}ms 만에 레코드를 받았다고 응답했습니다",
    "broker {leader} acknowledged the record after {milliseconds} ms",
)
RECORD_WRITTEN = Text('{topic} 토픽에 "{value}" 레코드를 썼습니다', 'wrote "{value}" to the topic {topic}')
COPY_FOUND = Text("{broker}번 브로커의 {path} 파일에 그 레코드가 있습니다", "broker {broker} has the record in its file {path}")
THREE_WRITES = Text(
    "{partition} 파티션에 acks=0, acks=1, acks=all로 동시에 씁니다",
    "writing to {partition} with acks=0, acks=1 and acks=all at the same time",
)
NOT_WAITED = Text("acks=0 쓰기는 응답을 기다리지 않습니다", "the write with acks=0 does not wait for an acknowledgement")
ACKNOWLEDGED = Text(
    "acks={acks} 쓰기는 {seconds:.3f}초 만에 응답받았습니다", "the write with acks={acks} was acknowledged after {seconds:.3f} s"
)
NOT_ACKNOWLEDGED = Text(
    "acks={acks} 쓰기는 {seconds:.0f}초가 지나도 응답받지 못했습니다",
    "the write with acks={acks} was not acknowledged within {seconds:.0f} s",
)

# Transactions.
ORDERS_WRITTEN = Text(
    "워커가 트랜잭션 안에서 {orders} 주문을 썼고, 아직 커밋하지 않았습니다",
    "a worker wrote the orders {orders} in a transaction, and has not committed it",
)
PLAIN_WRITTEN = Text(
    "다른 프로듀서가 트랜잭션 없이 {value} 레코드를 썼습니다", "another producer wrote {value} without a transaction"
)
WORKER_REPLACED = Text(
    "새 워커가 같은 transactional.id로 시작하므로, 열려 있던 트랜잭션은 중단됩니다",
    "a new worker starts with the same transactional.id, which aborts the open transaction",
)
ORDERS_COMMITTED = Text("새 워커가 {orders} 주문을 다시 쓰고 커밋했습니다", "the new worker wrote {orders} again, and committed")
STABLE = Text(
    "끝 오프셋은 {end}이고, read_committed가 읽을 수 있는 한계(LSO)는 {stable}입니다",
    "the end offset is {end}, and read_committed may read up to {stable} (the last stable offset)",
)
READER_SAW = Text("{isolation} 컨슈머가 새로 읽은 레코드: {values}", "new records for the {isolation} consumer: {values}")

# Tasks.
WORKERS_START = Text("{queue} 큐를 읽는 Celery 워커 두 개를 시작합니다", "starting two Celery workers on the queue {queue}")
TASK_SENT = Text("{steps}단계짜리 태스크를 하나 보냈습니다", "sent one task that has {steps} steps")
TASK_STEP = Text("{name} 워커가 {step}단계를 실행합니다 ({deliveries}차 전달)", "{name} runs step {step} (delivery {deliveries})")
