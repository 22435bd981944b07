"""The nineteen lessons, in order: each is a statement about Kafka, keyed by the drill (experiment) that shows it."""

from board_lessons.drill import Lesson
from board_lessons.text import Text

_SENTENCES = {
    "one-post": Text(
        "여러 서비스가 이벤트를 생산하고 소비하면서 실시간으로 통신한다.",
        "Services communicate in real time by producing and consuming events.",
    ),
    "one-comment": Text(
        "토픽(Topic)은 이벤트를 종류별로 나누는 논리적인 단위다.",
        "A topic is the logical unit that collects events of one kind.",
    ),
    "six-posts": Text(
        "토픽은 여러 파티션(Partition)으로 나뉘어 분산 저장되고, 프로듀서는 파티션 단위로 데이터를 생산한다.",
        "A topic is stored in several partitions, and producers write each record to one of them.",
    ),
    "likes-in-turn": Text(
        "순서는 파티션 안에서만 보장되고, 파티션 간에는 보장되지 않는다.",
        "Order is guaranteed within a partition, but not between partitions.",
    ),
    "popular-stops": Text(
        "브로커(Broker)는 프로듀서와 컨슈머 사이의 중개자다.",
        "A broker is the intermediary between producers and consumers.",
    ),
    "one-address": Text(
        "여러 브로커가 하나의 시스템처럼 동작하고, 파티션은 여러 브로커에 나뉘어 있다.",
        "Several brokers work as one system, and partitions are distributed among them.",
    ),
    "deleted-post": Text(
        "오프셋(Offset)은 파티션 안에서 데이터의 고유한 위치이고, 데이터는 순차적으로 기록된다.",
        "An offset is the unique position of a record in its partition, and records are written one after another.",
    ),
    "popular-is-killed": Text(
        "컨슈머 그룹(Consumer Group)은 파티션마다 어디까지 읽었는지 오프셋으로 관리한다.",
        "For each partition, a consumer group keeps the offset up to which it has read.",
    ),
    "one-group-stops": Text(
        "인기글 만들기와 조회 최적화처럼, 컨슈머 그룹별로 같은 데이터를 병렬로 처리할 수 있다.",
        "Consumer groups process the same data in parallel: one for popular posts, another for fast reading.",
    ),
    "four-consumers": Text(
        "한 그룹 안에서는 파티션 단위로 나누어 소비하므로 같은 데이터를 중복해서 읽지 않는다.",
        "Within a group each partition has one consumer, so its consumers do not read the same data.",
    ),
    "three-copies": Text(
        "replication factor가 3이면, 리더에 쓴 데이터가 팔로워에도 복제되어 세 벌이 된다.",
        "With a replication factor of 3, what is written to the leader is copied to the followers, which makes three copies.",
    ),
    "leader-dies": Text(
        "리더 파티션에 장애가 발생하면, 나머지 팔로워 파티션 중 하나가 리더로 승격된다.",
        "When the leader of a partition fails, one of its followers becomes the leader.",
    ),
    "acks": Text(
        "acks는 복제본이 몇 개나 데이터를 받아야 쓰기가 성공한 것으로 볼지 정한다.",
        "acks sets how many replicas must have a record before its write counts as successful.",
    ),
    "no-majority": Text(
        "동기화된 복제본이 min.insync.replicas보다 적으면, acks=all인 쓰기는 성공하지 않는다.",
        "With fewer replicas in sync than min.insync.replicas, no write with acks=all succeeds.",
    ),
    "controller-dies": Text(
        "KRaft에서는 컨트롤러들이 Raft로 합의해 클러스터의 상태를 관리한다.",
        "In KRaft, the controllers use Raft to agree on the state of the cluster.",
    ),
    "busy-and-broken": Text(
        "Kafka는 고성능, 확장성, 내구성, 가용성을 함께 갖춘 시스템이다.",
        "Kafka is fast, scalable, durable and available at the same time.",
    ),
    "worker-dies": Text(
        "read_committed 컨슈머는 트랜잭션(Transaction)으로 쓴 레코드를 모두 읽거나 하나도 읽지 않는다.",
        "A consumer with read_committed reads all records of a transaction, or none of them.",
    ),
    "task-is-interrupted": Text(
        "공유 그룹(Share Group)에서는 컨슈머가 레코드를 확인하기 전에 죽으면 그 레코드가 다른 컨슈머에게 다시 전달된다.",
        "In a share group, if a consumer dies before it acknowledges a record, another consumer gets that record.",
    ),
    "new-broker": Text(
        "새 브로커는 파티션을 재할당(Reassignment)해야 기존 토픽의 부하를 나누어 맡는다.",
        "A new broker takes over load from existing topics only when partitions are reassigned.",
    ),
}

LESSONS = tuple(Lesson(number, sentence, drill) for number, (drill, sentence) in enumerate(_SENTENCES.items(), start=1))
