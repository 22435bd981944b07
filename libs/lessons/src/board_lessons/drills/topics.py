"""Korean and English texts of the drills (experiments) about topics, partitions, offsets and the order of records."""

from board_lessons.drill import Drill
from board_lessons.text import Text

# The shell commands use a topic of their own, so that they change no data of the message board.
CREATE = "kafka-topics.sh --bootstrap-server {broker} --create --if-not-exists --topic my-posts --partitions 3"
PRODUCE = "kafka-console-producer.sh --bootstrap-server {broker} --topic my-posts"
WITH_KEYS = f"{PRODUCE} --reader-property parse.key=true --reader-property key.separator=:"
# These keys reach all three partitions; records without a key would go to one.
SIX = f"printf 'post-%s:text\\n' 1 2 3 4 5 6 | {WITH_KEYS}"
CONSUME = "kafka-console-consumer.sh --bootstrap-server {broker} --topic my-posts"
PRINT = " ".join(f"--formatter-property print.{name}=true" for name in ("partition", "offset", "key"))
ALL = f"{CONSUME} --from-beginning --timeout-ms 10000 {PRINT}"
# Prints the end offsets. Run before and after a write, because earlier lessons have left records.
ENDS = "kafka-get-offsets.sh --bootstrap-server {broker} --topic 'my-.*'"

# `claim` indexes the expected answer; `why` explains that result, `otherwise` any other. `kafka` is the same as shell commands.
DRILLS = (
    Drill(
        name="one-post",
        title=Text("새 글과 두 서비스", "A new post and two services"),
        background=Text(
            "이 게시판은 한 가지 일씩 맡은 프로그램인 서비스 여러 개로 이루어져 있습니다. 이벤트는 무슨 일이 일어났는지 알리는 "
            "메시지이고, 토픽은 Kafka에 있는 이름 붙은 메시지 목록입니다.",
            "This board is made of services, which are separate programs with one job each. An event is a message that says "
            "what has happened, and a topic is a named list of messages in Kafka.",
        ),
        question=Text(
            "글을 하나 쓰면, 인기글을 만드는 popular 서비스는 그 글을 어떻게 알게 될까요?",
            "You write a post. How does popular, the service that ranks posts, find out about it?",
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
            "article 서비스가 새 글의 이벤트를 article-topic에 쓰고, popular가 그것을 읽었습니다. 토픽에 쓰는 쪽을 프로듀서, "
            "읽는 쪽을 컨슈머라고 합니다. article은 popular를 호출하지 않으므로 popular가 꺼져 있어도 글을 쓸 수 있습니다.",
            "The article service wrote an event about the post to article-topic, and popular read it. A program that writes to "
            "a topic is a producer, and one that reads it is a consumer. article never calls popular, so you can post even "
            "while popular is down.",
        ),
        details=Text(
            "article은 글과 이벤트를 한 데이터베이스 트랜잭션으로 저장한 뒤 이벤트를 보내므로, 이벤트가 빠진 글은 생기지 "
            "않습니다. popular도 article의 REST API를 호출하기는 하지만, 자기 데이터가 맞는지 주기적으로 대조할 때뿐입니다.",
            "article saves the post and its event in one database transaction and sends the event afterwards, so no post is "
            "left without its event. popular does call the REST API of article, but only in a periodic job that checks its own "
            "data.",
        ),
        otherwise=Text(
            "popular가 토픽을 거치지 않고 글을 알았습니다. 다른 서비스의 호출을 받거나 그 데이터베이스를 읽는 서비스는 그 "
            "서비스에 의존하게 됩니다.",
            "popular found out about the post without the topic. A service that is called by another, or reads its database, "
            "depends on that service.",
        ),
        code="services/popular/src/popular/consumers.py:written",
        kafka=(CREATE, f"echo 'first post' | {PRODUCE}", f"{CONSUME} --group my-popular --from-beginning --max-messages 1"),
        topics=("article-topic",),
    ),
    Drill(
        name="one-comment",
        title=Text("댓글이 가는 토픽", "Where a comment goes"),
        background=Text(
            "토픽에 저장된 메시지 하나를 레코드라고 합니다. 이 게시판에서는 이벤트 하나가 레코드 하나입니다.",
            "A message that is stored in a topic is called a record. On this board, each event is one record.",
        ),
        question=Text(
            "이미 있는 글에 댓글을 하나 쓰면 어느 토픽에 레코드가 늘어날까요?",
            "You comment on an existing post. Which topic gets a new record?",
        ),
        answers=(Text("article-topic", "article-topic"), Text("comment-topic", "comment-topic"), Text("둘 다", "Both")),
        claim=1,
        button=Text("댓글 하나 쓰기", "Write a comment"),
        seconds=15,
        why=Text(
            "토픽 하나에는 같은 종류의 이벤트를 모읍니다. 댓글 이벤트는 comment-topic으로 가고, 댓글이 필요한 서비스만 그 "
            "토픽을 읽습니다. 글은 바뀌지 않았으니 article-topic에는 쓸 것이 없습니다.",
            "A topic collects events of one kind. Comments go to comment-topic, and only services that need comments read it. "
            "The post has not changed, so nothing is written to article-topic.",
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
        background=Text(
            "토픽은 파티션이라는 레코드 목록 하나 이상으로 이루어집니다. 파티션 번호는 0부터 시작하고, article-topic-0은 "
            "article-topic의 0번 파티션을 뜻합니다.",
            "A topic consists of one or more lists of records, called partitions. They are numbered from 0, and article-topic-0 "
            "means partition 0 of article-topic.",
        ),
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
            "프로듀서는 레코드에 키를 붙이고, 그 키의 해시로 파티션을 고릅니다. 여기서는 글의 id가 키이므로 글이 여러 파티션에 "
            "나뉩니다.",
            "A producer gives a record a key, and chooses the partition by a hash of that key. Here the key is the post's id, "
            "so the posts are spread over the partitions.",
        ),
        details=Text(
            "파티션 수가 바뀌지 않는 한, 키가 같은 레코드는 언제나 같은 파티션으로 갑니다.",
            "As long as the number of partitions does not change, records with the same key always go to the same partition.",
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
        title=Text("두 글에 번갈아 누른 좋아요", "Liking two posts alternately"),
        background=Text(
            "좋아요도 article-topic에 쓰이는 이벤트입니다. 그 키는 글의 id입니다.",
            "A like is also an event in article-topic. Its key is the id of the post.",
        ),
        question=Text(
            "글 두 개에 번갈아 좋아요를 누른 뒤 토픽에서 한꺼번에 읽으면, 어떤 순서로 나올까요?",
            "You like two posts alternately, then read all the likes from the topic. In which order do they arrive?",
        ),
        answers=(
            Text("전부 누른 순서대로", "All in the order in which they were made"),
            Text("같은 글의 좋아요끼리만 누른 순서대로", "In order for each post, but not overall"),
            Text("아무 순서 없이", "In no order at all"),
        ),
        claim=1,
        button=Text("번갈아 열 번 누르기", "Add ten likes"),
        seconds=10,
        why=Text(
            "레코드는 한 파티션 안에서만 순서가 있습니다. 한 글의 이벤트는 키가 같아서 한 파티션에 차례로 쌓입니다. 어느 "
            "파티션을 먼저 읽을지는 정해져 있지 않아서, 전체 순서는 맞더라도 우연입니다.",
            "Records are ordered only within a partition. All events of a post have the same key, so they stay in order in one "
            "partition. A consumer may read the partitions in any order, so the overall order is not guaranteed.",
        ),
        otherwise=Text(
            "한 글의 좋아요끼리도 순서가 바뀌었습니다. 그사이 파티션 수가 바뀌었거나, 프로듀서가 다른 순서로 보냈을 때 "
            "그렇습니다.",
            "Even the likes of one post were out of order. That happens when the number of partitions has changed meanwhile, or "
            "when the producer has sent them in another order.",
        ),
        code="libs/servicekit/src/servicekit/outbox/sending/relay.py:Relay.drain_once",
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
        background=Text(
            "오프셋은 파티션 안에서 레코드에 붙는 번호입니다. article-topic-2@972는 article-topic의 2번 파티션에서 오프셋이 "
            "972인 레코드를 뜻합니다.",
            "An offset is the number of a record within its partition. article-topic-2@972 means the record at offset 972 in "
            "partition 2 of article-topic.",
        ),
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
            "파티션은 로그, 곧 맨 뒤에 덧붙이기만 하는 목록입니다. 글의 삭제도 새 이벤트이므로 다음 오프셋을 받고, 앞의 "
            "레코드는 그대로 남습니다.",
            "A partition is a log: records are only ever appended to its end. Deleting a post is a new event, so it gets the "
            "next offset, and the earlier record stays.",
        ),
        details=Text(
            "브로커는 토픽의 보존 기간이 지난 레코드를 지웁니다. 그래도 남은 레코드의 오프셋은 바뀌지 않습니다.",
            "Brokers delete records that are older than the topic's retention time. Even then, the other records keep their "
            "offsets.",
        ),
        otherwise=Text(
            "처음의 레코드를 그 오프셋에서 다시 읽지 못했습니다. 토픽의 설정에 따라 레코드가 일찍 지워질 수는 있지만, 그 "
            "오프셋을 다른 레코드가 받는 일은 없습니다.",
            "The first record could not be read again at its offset. A topic can be configured to delete records early, but no "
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
