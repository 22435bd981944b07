"""Renders the measurements ("facts") of a drill, an experiment on the Kafka cluster, as Korean or English text."""

from collections.abc import Mapping

from board_lessons.text import PROGRAM, Text

# A template for each name of a measurement.
FACTS = {
    "log_ms": Text("토픽으로 보내기까지 {value} ms", "sent to the topic after {value} ms"),
    "popular_ms": Text("popular가 읽기까지 {value} ms 이내", "popular read it within {value} ms"),
    "read-view_ms": Text("조회용 서비스 read-view는 {value} ms 이내", "read-view, which serves the pages, within {value} ms"),
    "search_ms": Text("검색 서비스 search는 {value} ms 이내", "search within {value} ms"),
    "notification_ms": Text("알림 서비스 notification은 {value} ms 이내", "notification within {value} ms"),
    "article-topic": Text("댓글로 article-topic에 생긴 레코드 {value}개", "new records in article-topic: {value}"),
    "comment-topic": Text("댓글로 comment-topic에 생긴 레코드 {value}개", "new records in comment-topic: {value}"),
    "taken": Text("저장 {value}개", "{value} accepted"),
    "refused": Text("거절 {value}개", "{value} refused"),
    "lost": Text("유실 {value}개", "{value} lost"),
    "silence_seconds": Text("최대 전달 지연 {value}초", "longest delivery delay {value} s"),
    "posts_per_second": Text("1초에 글 {value}개", "{value} posts per second"),
    "waited": Text("두 대가 일시 정지된 동안 기다린 이벤트 {value}개", "{value} events waited while two brokers were paused"),
    "lag": Text("popular가 중지된 동안의 랙 {value}개", "lag of popular while it was stopped: {value}"),
    "read_later": Text("나중에 읽은 글 {value}개", "{value} posts read later"),
    "committed": Text("커밋한 오프셋 ({value})", "committed offsets ({value})"),
    "end": Text("끝 오프셋 ({value})", "end offsets ({value})"),
    "continued_at": Text("popular가 이어 읽은 오프셋 ({value})", "offsets at which popular continued ({value})"),
    "newcomer_at": Text("새 컨슈머가 시작한 오프셋 ({value})", "offsets at which a new consumer began ({value})"),
    "minimum_2": Text(
        "한 대가 꺼지고 min.insync.replicas=2일 때의 쓰기: {value}",
        "a write with one broker down and min.insync.replicas=2: {value}",
    ),
    "minimum_3": Text(
        "한 대가 꺼지고 min.insync.replicas=3일 때의 쓰기: {value}",
        "a write with one broker down and min.insync.replicas=3: {value}",
    ),
    "posts": Text("쓴 글 {value}개", "{value} posts written"),
    "shown": Text("그동안 보인 글 {value}개", "{value} listed meanwhile"),
    "consumers": Text("컨슈머 {value}개", "{value} consumers"),
    "records": Text("레코드 {value}개", "{value} records"),
    "read_by_each": Text("컨슈머별로 읽은 레코드 {value}", "read by each consumer: {value}"),
    "read_twice": Text("두 번 읽은 레코드 {value}개", "{value} read twice"),
    "unread": Text("읽지 않은 레코드 {value}개", "{value} not read"),
    "classic_revoked": Text(
        "classic 프로토콜(range)에서 나머지 셋이 내놓은 파티션 {value}개",
        "classic protocol (range): the other three gave up {value} partitions",
    ),
    "classic_pause_ms": Text(
        "classic에서 그 셋이 레코드를 기다린 가장 긴 시간 {value} ms", "their longest wait for a record under classic: {value} ms"
    ),
    "consumer_revoked": Text(
        "consumer 프로토콜에서 나머지 셋이 내놓은 파티션 {value}개",
        "consumer protocol: the other three gave up {value} partitions",
    ),
    "consumer_pause_ms": Text(
        "consumer에서 그 셋이 레코드를 기다린 가장 긴 시간 {value} ms",
        "their longest wait for a record under consumer: {value} ms",
    ),
    "partitions": Text("파티션 {value}개에 나뉨", "in {value} partitions"),
    "order_written": Text("파티션이 서로 다른 글 A와 B에 누른 순서: {value}", "likes of A and B, in two partitions: {value}"),
    "order": Text("읽은 순서: {value}", "in the order read: {value}"),
    "copies": Text("저장한 브로커 {value}대", "copies: {value}"),
    "brokers": Text("브로커 {value}", "brokers {value}"),
    "leader": Text("리더는 브로커 {value}", "leader: broker {value}"),
    "old_leader": Text("이전 리더는 브로커 {value}", "old leader: broker {value}"),
    "new_leader": Text("새 리더는 브로커 {value}", "new leader: broker {value}"),
    "addresses_learned": Text("알게 된 주소 {value}개", "{value} addresses learned"),
    "created_at": Text("작성 이벤트의 오프셋 {value}", "created at offset {value}"),
    "changed_at": Text("수정 이벤트의 오프셋 {value}", "edited at offset {value}"),
    "deleted_at": Text("삭제 이벤트의 오프셋 {value}", "deleted at offset {value}"),
    "acks_0_seconds": Text("acks=0 기다리지 않음", "acks=0 does not wait"),
    "acks_1_seconds": Text("acks=1 {value}초", "acks=1 {value} s"),
    "acks_all_seconds": Text("acks=all {value}초", "acks=all {value} s"),
    "before": Text("전에는 브로커 {value}", "before: broker {value}"),
    "after": Text("지금은 브로커 {value}", "now: broker {value}"),
    "epoch_before": Text("이전 에포크(임기 번호) {value}", "epoch (election number) before: {value}"),
    "epoch_after": Text("현재 에포크 {value}", "epoch now: {value}"),
    "stable_while_open": Text(
        "트랜잭션이 열려 있는 동안 LSO는 {value}", "while the transaction was open: last stable offset {value}"
    ),
    "end_while_open": Text("그때 끝 오프셋은 {value}", "end offset then: {value}"),
    "uncommitted_while_open": Text("그때 read_uncommitted가 읽은 것: {value}", "read by read_uncommitted then: {value}"),
    "committed_while_open": Text("그때 read_committed가 읽은 것: {value}", "read by read_committed then: {value}"),
    "stable_in_the_end": Text("커밋한 뒤 LSO는 {value}", "after the commit: last stable offset {value}"),
    "uncommitted_in_the_end": Text("read_uncommitted가 끝까지 읽은 것: {value}", "read by read_uncommitted in total: {value}"),
    "committed_in_the_end": Text("read_committed가 끝까지 읽은 것: {value}", "read by read_committed in total: {value}"),
    "steps_before": Text("죽은 워커가 시작한 단계: {value}", "steps that the killed worker began: {value}"),
    "steps_after": Text("다른 워커가 실행한 단계: {value}", "steps of the other worker: {value}"),
    "takeover_ms": Text("강제 종료 후 다시 시작하기까지 {value} ms", "restarted {value} ms after the kill"),
    "deliveries": Text("전달 횟수 {value}", "delivery count {value}"),
    "tasks_left": Text("큐에 남은 태스크 {value}개", "tasks left in the queue: {value}"),
    "replicas_before": Text(
        "재할당 전 새 브로커의 복제본 {value}개", "replicas on the new broker before the reassignment: {value}"
    ),
    "replicas_after": Text("재할당 후 {value}개", "after it: {value}"),
    "leaders_after": Text("그중 리더 {value}개", "leaders among them: {value}"),
    "deleted_posts": Text(
        "뒷정리로 지운 실습용 글 {value}개 (쓸 때와 지울 때마다 article-topic의 끝 오프셋이 늘어납니다)",
        "practice posts deleted to clean up: {value} (both writing and deleting one add a record to article-topic)",
    ),
    "remaining_posts": Text(
        "지우지 못해 /b/drills에 남은 실습용 글의 수: {value}. 삭제하는 명령: {program} drill one-post",
        "practice posts that remain at /b/drills: {value}. To delete them, run {program} drill one-post",
    ),
}
# The values of these facts have an offset for each partition, such as "12/9/14".
BY_PARTITION = {"committed", "end", "continued_at", "newcomer_at"}
OFFSET = Text("파티션 {partition}: {offset}", "partition {partition}: {offset}")
UNKNOWN = "UNKNOWN"
# The values that are words: a count that could not be read, and a broker's responses to a write.
ANSWERS = {
    UNKNOWN: Text("알 수 없음", "unknown"),
    "OK": Text("성공", "accepted"),
    "NOT_ENOUGH_REPLICAS": Text("거절(NOT_ENOUGH_REPLICAS)", "refused (NOT_ENOUGH_REPLICAS)"),
}
# These facts count a drill's cleanup. They are shown separately, because among the results they would look like a loss.
CLEANING_UP = {"deleted_posts", "remaining_posts"}


def say(name: str, value: float | str, language: str, program: str = PROGRAM) -> str:
    if name in BY_PARTITION:
        offsets = enumerate(str(value).split("/"))
        value = ", ".join(OFFSET.of(language, partition=partition, offset=offset) for partition, offset in offsets)
    elif answer := ANSWERS.get(str(value)):
        value = answer.of(language)
    return FACTS[name].of(language, value=value, program=program)


def results(facts: Mapping[str, float | str], language: str) -> list[str]:
    """Render the measurements in order. Unknown names are skipped, since a user's session may hold an older release's."""
    return [say(name, value, language) for name, value in facts.items() if name in FACTS and name not in CLEANING_UP]


def cleaning_up(facts: Mapping[str, float | str], language: str, program: str = PROGRAM) -> list[str]:
    """Render what the cleanup has deleted and left. `program` is the board's command as the reader types it."""
    return [say(name, value, language, program) for name, value in facts.items() if name in CLEANING_UP]
