"""Korean and English texts of the drills (experiments) about topics, partitions, offsets and the order of records."""

from board_lessons.drill import Drill
from board_lessons.text import Text

# The shell commands use a topic of their own, so that they change no data of the message board.
CREATE = "kafka-topics.sh --bootstrap-server {broker} --create --if-not-exists --topic my-posts --partitions 3"
PRODUCE = "kafka-console-producer.sh --bootstrap-server {broker} --topic my-posts"
WITH_KEYS = f"{PRODUCE} --reader-property parse.key=true --reader-property key.separator=:"
# These keys reach all three partitions; records without a key would go to one.
SIX = f'for n in 1 2 3 4 5 6; do echo "post-$n:text"; done | {WITH_KEYS}'
CONSUME = "kafka-console-consumer.sh --bootstrap-server {broker} --topic my-posts"
PRINT = " ".join(f"--formatter-property print.{name}=true" for name in ("partition", "offset", "key"))
ALL = f"{CONSUME} --from-beginning --timeout-ms 10000 {PRINT}"
# Prints the end offsets. Run before and after a write, because earlier lessons have left records.
ENDS = "kafka-get-offsets.sh --bootstrap-server {broker} --topic 'my-.*'"

# `claim` indexes the expected answer; `why` explains that result, `otherwise` any other. `kafka` is the same as shell commands.
DRILLS = (
    Drill(
        name="one-post",
        title=Text("글 하나의 길", "The way of one post"),
        question=Text(
            "글을 하나 쓰면, 인기글을 만드는 popular 서비스는 그 글을 어떻게 알게 될까요?",
            "You write a post. How does popular, the service that ranks posts, learn of it?",
        ),
        answers=(
            Text("글을 저장하는 article 서비스가 popular를 호출한다", "The article service, which stores it, calls popular"),
            Text("article 서비스의 데이터베이스를 읽는다", "It reads the database of the article service"),
            Text("토픽에서 이벤트를 읽는다", "It reads an event from a topic"),
        ),
        claim=2,
        button=Text("글 하나 쓰기", "Write a post"),
        seconds=5,
        why=Text(
            "글과 이벤트는 한 트랜잭션으로 저장되고, 이벤트는 article-topic으로 나갑니다. popular는 그 토픽을 읽어서 새 글을 "
            "압니다. 두 서비스가 서로를 부르지 않으므로, 하나가 멈춰도 다른 하나는 계속 일합니다.",
            "The post and its event are saved in one transaction, and the event goes to article-topic. popular reads that "
            "topic. Neither service calls the other, so one continues while the other is down.",
        ),
        otherwise=Text(
            "popular가 토픽이 아닌 길로 글을 알았습니다. 다른 서비스의 호출을 받거나 그 데이터베이스를 열면 두 서비스가 서로에게 "
            "묶입니다.",
            "popular had another way to the post than the topic. A service that is called by another, or opens its database, is "
            "tied to it.",
        ),
        code="services/popular/src/popular/projection.py:handlers",
        kafka=(CREATE, f"echo 'first post' | {PRODUCE}", f"{CONSUME} --group my-popular --from-beginning --max-messages 1"),
        topics=("article-topic",),
    ),
    Drill(
        name="one-comment",
        title=Text("댓글이 가는 토픽", "The topic of a comment"),
        question=Text(
            "이미 있는 글에 댓글을 하나 쓰면 어느 토픽에 레코드가 늘어날까요?",
            "You comment on an existing post. Which topic gets a new record?",
        ),
        answers=(Text("article-topic", "article-topic"), Text("comment-topic", "comment-topic"), Text("둘 다", "Both")),
        claim=1,
        button=Text("댓글 하나 쓰기", "Write a comment"),
        seconds=15,
        why=Text(
            "토픽은 같은 종류의 이벤트를 모으는 이름입니다. 댓글 이벤트는 comment-topic에 모이고, 댓글이 궁금한 서비스만 그 "
            "토픽을 읽습니다. 글은 바뀌지 않았으니 article-topic에는 쓸 것이 없습니다.",
            "A topic is a name under which events of one kind are collected. Comments go to comment-topic, and only services "
            "that need comments read it. The post has not changed, so nothing is written to article-topic.",
        ),
        otherwise=Text(
            "댓글 말고 다른 일도 있었습니다. 그사이 누가 그 글에 좋아요를 누르면 article-topic에도 레코드가 늘어납니다.",
            "Something else happened as well. When somebody likes the post meanwhile, article-topic also gets a record.",
        ),
        code="services/comment/src/comment/events.py:created",
        kafka=(
            CREATE,
            CREATE.replace("my-posts", "my-comments"),
            ENDS,
            f"echo 'a comment' | {PRODUCE}".replace("my-posts", "my-comments"),
            ENDS,
        ),
        topics=("article-topic", "comment-topic"),
    ),
    Drill(
        name="six-posts",
        title=Text("글 여섯 개와 파티션 세 개", "Six posts, three partitions"),
        question=Text(
            "article-topic에는 파티션이 세 개 있습니다. 글을 여섯 개 쓰면 어디에 저장될까요?",
            "article-topic has three partitions. You write six posts. Where are they stored?",
        ),
        answers=(
            Text("여섯 개 모두 한 파티션에", "All six in one partition"),
            Text("세 파티션에 여섯 개씩", "All six in each partition"),
            Text("여러 파티션에 나뉘어", "Spread over the partitions"),
        ),
        claim=2,
        button=Text("글 여섯 개 쓰기", "Write six posts"),
        seconds=10,
        why=Text(
            "프로듀서는 레코드의 키를 해시해서 파티션을 고릅니다. 글마다 키(글의 id)가 다르므로 여러 파티션에 나뉩니다. 파티션 "
            "수가 바뀌지 않는 한, 키가 같은 레코드는 같은 파티션으로 갑니다.",
            "A producer chooses the partition by a hash of the record's key. Each post has a key of its own, its id, so posts "
            "are spread. As long as the number of partitions does not change, records with the same key go to the same "
            "partition.",
        ),
        otherwise=Text(
            "토픽에 파티션이 하나뿐입니다. 여섯 개가 우연히 한 파티션에 모이면 글을 더 쓰는데, 120개를 써도 모두 한 파티션에 "
            "있었습니다.",
            "The topic has only one partition. When the first six posts land in one partition by chance, the drill writes more; "
            "this time even 120 posts were all in one partition.",
        ),
        code="libs/wire/src/tinykraft_wire/client/partitioner.py:partition_for_key",
        kafka=(CREATE, ENDS, SIX, ENDS),
        topics=("article-topic",),
    ),
    Drill(
        name="likes-in-turn",
        title=Text("번갈아 누른 좋아요", "Likes in turn"),
        question=Text(
            "글 두 개에 번갈아 좋아요를 누른 뒤 토픽에서 한꺼번에 읽으면, 어떤 순서로 나올까요?",
            "You like two posts in turn, then read them all from the topic. In which order do the likes come?",
        ),
        answers=(
            Text("전부 누른 순서대로", "All in the order in which they were made"),
            Text("같은 글의 좋아요끼리만 누른 순서대로", "In order for each post, but not overall"),
            Text("아무 순서 없이", "In no order at all"),
        ),
        claim=1,
        button=Text("번갈아 열 번 누르기", "Like them ten times in turn"),
        seconds=10,
        why=Text(
            "레코드는 자기 파티션 안에서만 순서가 있습니다. 한 글의 이벤트는 키가 같아서 한 파티션에 도착한 순서대로 쓰입니다. "
            "파티션끼리는 어느 쪽을 먼저 읽을지 정해져 있지 않아서, 전체 순서가 맞더라도 우연입니다.",
            "Records have an order only within their partition. All events of a post have the same key, so they are in one "
            "partition, in the order in which they arrived. Which partition is read first is not defined, so any order "
            "overall is chance.",
        ),
        otherwise=Text(
            "한 글의 좋아요끼리도 순서가 바뀌었습니다. 그사이 파티션 수가 바뀌었거나, 프로듀서가 다른 순서로 보냈을 때 "
            "그렇습니다.",
            "Even the likes of one post were out of order. That happens when the number of partitions has changed meanwhile, or "
            "when the producer has sent them in another order.",
        ),
        code="libs/servicekit/src/servicekit/outbox/relay.py:Relay.drain_once",
        kafka=(
            CREATE,
            f'for n in 1 2 3 4 5; do echo "a:like $n"; echo "b:like $n"; done | {WITH_KEYS}',
            ALL,
        ),
        topics=("article-topic",),
    ),
    Drill(
        name="deleted-post",
        title=Text("지운 글의 오프셋", "The offset of a deleted post"),
        question=Text(
            "글을 쓰면 그 이벤트가 오프셋 하나를 받습니다. 글을 지우면 그 오프셋은 어떻게 될까요?",
            "The event of a new post gets an offset. You delete the post. What happens to that offset?",
        ),
        answers=(
            Text("비워지고, 다음 레코드가 그 자리에 쓰인다", "It becomes free, and the next record gets it"),
            Text("그대로 남고, 삭제는 새 오프셋에 기록된다", "Its record stays, and the deletion gets a new offset"),
            Text("뒤의 레코드들이 한 칸씩 당겨진다", "Later records move up by one"),
        ),
        claim=1,
        button=Text("글을 쓰고, 고치고, 지우기", "Write a post, edit it and delete it"),
        seconds=5,
        why=Text(
            "로그에는 맨 뒤에 덧붙이기만 합니다. 삭제도 새로 일어난 일이므로 다음 오프셋을 받습니다. 오래된 레코드가 보존 "
            "기간이 지나 지워져도, 남은 레코드의 오프셋은 바뀌지 않습니다.",
            "Records are only ever added at the end of a log. A deletion is something new that happened, so it gets the next "
            "offset. Even when retention removes old records, the others keep their offsets.",
        ),
        otherwise=Text(
            "처음의 레코드를 그 오프셋에서 다시 읽지 못했습니다. 보존 기간이 아주 짧거나 컴팩션된 토픽에서는 레코드가 사라질 "
            "수 있지만, 그 오프셋을 다른 레코드가 받는 일은 없습니다.",
            "The first record could not be read again at its offset. Short retention and compaction can remove records, but no "
            "other record ever gets their offsets.",
        ),
        code="broker/src/tinykraft/log/partition_log.py:PartitionLog.append_as_leader",
        kafka=(
            CREATE,
            f"echo 'post-1:created' | {WITH_KEYS}",
            f"echo 'post-1:deleted' | {WITH_KEYS}",
            ALL,
        ),
        topics=("article-topic",),
    ),
)
