"""The labels in the timeline of a drill, in Korean and English. They are short, because a lane on a phone is 50 px wide."""

from board_lessons.text import Text


def filled(text: Text, **values: object) -> Text:
    """Return the text with its placeholders filled in both languages."""
    return Text(text.of("ko", **values), text.of("en", **values))


def plain(value: object) -> Text:
    """Return a label that is the same in both languages."""
    return Text(str(value), str(value))


# Captions.
ROLES_IN = Text("{partition} 파티션에서 각 브로커가 맡은 역할", "Each broker's role in the partition {partition}")
ROLES_AND_POSTS = Text(
    "{partition} 파티션에서 각 브로커가 맡은 역할. 글 수는 모든 파티션의 합이라서, 이 파티션이 멈춘 동안에도 늘 수 있습니다.",
    "Each broker's role in the partition {partition}. Posts are counted in all partitions, "
    "so some can arrive while this one is stalled.",
)
CONTROLLERS = Text("브로커마다 컨트롤러가 하나씩 함께 실행됩니다", "Each broker also runs a controller")
REPLICAS_OF_BOARD = Text("각 브로커에 있는 게시판 토픽의 복제본", "The replicas of the board's topics on each broker")
GROUP_WITH = Text("group.protocol={protocol} 그룹", "The group with group.protocol={protocol}")
OFFSETS = Text(
    "@ 뒤의 숫자는 오프셋, 곧 파티션 안에서의 위치입니다", "The number after @ is the offset: a position in the partition"
)
OWNERS = Text(
    "그룹의 상자에는 그 컨슈머가 맡은 파티션이 적혀 있습니다", "A group's box lists the partitions that its consumer has"
)
LIKES = Text("A1은 글 A에 누른 첫 번째 좋아요입니다", "A1 is the first like of the post A")

# Processes.
KILLED = Text("강제 종료", "killed")
STOPPED = Text("중지", "stopped")
SHUTS_DOWN = Text("종료 요청", "told to stop")
PAUSED = Text("일시 정지", "paused")
RESUMED = Text("재개", "resumed")
STARTED = Text("시작", "started")
OFFLINE = Text("오프라인", "offline")

# Brokers.
LEADER = Text("리더", "leader")
FOLLOWER = Text("팔로워", "follower")
OUT_OF_ISR = Text("ISR에서 빠짐", "out of the ISR")
ACTIVE = Text("활성 컨트롤러, 에포크 {epoch}", "active controller, epoch {epoch}")
STANDBY = Text("대기 컨트롤러", "standby")
REPLICAS = Text("복제본 {replicas} 리더 {leaders}", "has {replicas}, leads {leaders}")
NO_REPLICA = Text("복제본 없음", "no replica")
REASSIGNMENT = Text("재할당 시작", "reassign")
REMOVAL = Text("제거 시작", "remove")
COORDINATOR = Text("{group} 코디네이터", "coordinates {group}")
HAS_COPY = Text("레코드 저장됨", "record stored")
NAMES_BROKERS = Text("{brokers}번 주소 응답", "returns addresses of {brokers}")

# Producers.
POST = Text("글", "post")
NUMBERED_POST = Text("글 {number}", "post {number}")
POSTS = Text("글 {count}개", "{count} posts")
POSTS_AT = Text("새 글 @{offsets}", "new @{offsets}")
COMMENT = Text("댓글", "comment")
CREATED = Text("작성", "created")
EDITED = Text("수정", "edited")
DELETED = Text("삭제", "deleted")
RECORD = Text("레코드", "record")
ACCEPTED = Text("쓴 글", "posts")
DELIVERED = Text("받은 글", "posts")
ACKNOWLEDGED = Text("응답받음", "acked")
REFUSED = Text("거절됨", "refused")
KNOWS_ONLY = Text("아는 주소는 {broker}번뿐", "knows only broker {broker}")
WAITS = Text("응답 대기", "waits")
DOES_NOT_WAIT = Text("대기 안 함", "does not wait")
NO_ANSWER = Text("응답 없음", "no answer")
SECONDS = Text("{seconds:.3f}초", "{seconds:.3f} s")
MINIMUM_MET = Text("최소 ISR {minimum}: 성공", "min. ISR {minimum}: accepted")
MINIMUM_MISSED = Text("최소 ISR {minimum}: 거절", "min. ISR {minimum}: refused")

# Consumers.
NO_PARTITION = Text("파티션 없음", "no partition")
READ_AFTER = Text("읽음, {milliseconds}ms", "read, {milliseconds} ms")
LAG = Text("랙 {lag}", "lag {lag}")
RECORDS = Text("레코드 {count}개", "{count} records")
COMMITTED = Text("커밋된 오프셋 @{offset}", "committed @{offset}")
NEWCOMER = Text("새 컨슈머 @{offset}부터", "new consumer from @{offset}")
CONTINUES = Text("{group} @{offset}부터", "{group} from @{offset}")

# Transactions and tasks.
OPEN = Text("트랜잭션 열림", "open transaction")
ABORTED = Text("중단됨", "aborted")
NOTHING = Text("없음", "nothing")
NEW_WORKER = Text("새 워커", "new worker")
COMMIT = Text("커밋", "commit")
TASK = Text("태스크", "task")
STEP = Text("{step}단계", "step {step}")
DELIVERY = Text("{deliveries}차 전달", "delivery {deliveries}")
