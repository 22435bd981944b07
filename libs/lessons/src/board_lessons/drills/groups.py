"""Korean and English texts of the drills (experiments) about consumer groups. `popular` and `read-view` are two services."""

from board_lessons.drill import Drill
from board_lessons.drills.brokers import KILL
from board_lessons.drills.topics import CONSUME, CREATE, PRODUCE
from board_lessons.text import Text

GROUPS = "kafka-consumer-groups.sh --bootstrap-server {broker} --describe"
FIVE = f'for n in 1 2 3 4 5; do echo "post $n"; done | {PRODUCE}'
READ = f"{CONSUME} --from-beginning --timeout-ms 10000 --group"

# `claim` is the index of the expected answer; `why` explains that result, and `otherwise` any other. `kafka` has the experiment
# as shell commands, in which `{broker}` becomes an address, and a placeholder such as `{kill}` a command for the broker `$id`.
DRILLS = (
    Drill(
        name="popular-stops",
        title=Text("컨슈머가 없을 때 쓴 글", "Posts without a consumer"),
        background=Text(
            "브로커는 Kafka의 서버입니다. 프로듀서와 컨슈머는 브로커에 연결합니다.",
            "A broker is a Kafka server. Producers and consumers connect to it.",
        ),
        question=Text(
            "인기글을 만드는 popular를 중지하고 글을 다섯 개 쓰면 어떻게 될까요?",
            "You stop popular, the service that ranks posts, and write five posts. What happens?",
        ),
        answers=(
            Text("글쓰기가 거절된다", "The posts are refused"),
            Text("popular는 그 글들을 영영 모른다", "popular never finds out about them"),
            Text("popular가 돌아와서 나중에 읽는다", "popular reads them when it is back"),
        ),
        claim=2,
        button=Text("popular를 중지하고 글 다섯 개 쓰기", "Stop popular and write five posts"),
        seconds=20,
        why=Text(
            "브로커는 프로듀서가 쓴 레코드를 컨슈머가 없어도 보관합니다. 그래서 popular는 돌아온 뒤 밀린 다섯 개를 모두 "
            "읽었습니다. 컨슈머가 아직 읽지 않은 레코드의 수를 랙이라고 합니다.",
            "A broker keeps the records that producers write, even while no consumer is running. So popular read all five when "
            "it was back. The number of records that a consumer has not read yet is called its lag.",
        ),
        otherwise=Text(
            "글이 거절되었거나, popular가 돌아온 뒤에도 다 읽지 못했습니다. 브로커는 오래된 레코드를 지우므로, 아주 오래 꺼져 "
            "있던 컨슈머는 레코드를 놓칠 수 있습니다.",
            "Posts were refused, or popular had not read them all after it was back. Brokers delete old records, so a consumer "
            "that is down for very long can miss some.",
        ),
        code="libs/servicekit/src/servicekit/consuming/runner.py:GroupConsumer._poll_once",
        kafka=(
            CREATE,
            f"{READ} my-popular",
            FIVE,
            f"{GROUPS} --group my-popular",
            f"{READ} my-popular",
            f"{GROUPS} --group my-popular",
        ),
        topics=("article-topic",),
    ),
    Drill(
        name="popular-is-killed",
        title=Text("강제 종료된 컨슈머", "A consumer is killed"),
        background=Text(
            "토픽을 함께 읽는 컨슈머들을 컨슈머 그룹이라고 하며, popular의 컨슈머는 popular 그룹에 속합니다. 강제 종료(kill "
            "-9)는 정리할 틈을 주지 않고 프로세스를 끝냅니다.",
            "Consumers that read a topic together form a consumer group, and this service's group is called popular. Killing a "
            "process (kill -9) ends it at once, with no time to clean up.",
        ),
        question=Text(
            "popular를 강제 종료하고 다시 켜면, 토픽을 어디서부터 읽을까요?",
            "You kill popular and start it again. Where in the topic does it start reading?",
        ),
        answers=(
            Text("맨 처음부터 다시", "At the beginning"),
            Text("읽던 곳부터 이어서", "Where it left off"),
            Text("맨 끝부터, 그사이의 글은 건너뛰고", "At the end, skipping what was written meanwhile"),
        ),
        claim=1,
        button=Text("popular 강제 종료", "Kill popular"),
        seconds=20,
        why=Text(
            "그룹은 파티션마다 다음에 읽을 오프셋을 브로커에 저장하는데, 이를 커밋이라고 합니다. 커밋한 오프셋은 컨슈머가 "
            "죽어도 남습니다. 그래서 그룹 이름만 아는 새 컨슈머도 거기서부터 읽었습니다.",
            "For each partition, a group saves the next offset to read on the brokers, which is called committing. Committed "
            "offsets survive the consumer. So even a new consumer that knew only the group's name began there.",
        ),
        details=Text(
            "레코드를 처리하고 커밋하기 전에 죽으면 그 레코드를 다시 읽게 됩니다. 두 번 세지 않으려고 popular는 오프셋을 인기 "
            "점수와 함께 자기 저장소에도 한 번에 저장하고, 그 오프셋에서 이어 읽습니다.",
            "A record that was processed but not yet committed is read again. To avoid counting it twice, popular also saves "
            "the offset in its own store, atomically with its scores, and continues from that copy.",
        ),
        otherwise=Text(
            "popular나 새 컨슈머가 읽던 곳에서 이어 읽지 못했습니다. 누가 그룹의 오프셋을 옮겼을 수 있습니다. popular는 자기 "
            "저장소가 비워지면 맨 처음부터 다시 읽습니다.",
            "popular or the new consumer did not continue where the group was. Somebody may have moved the group's offsets. "
            "When its store has been emptied, popular reads from the beginning.",
        ),
        code="libs/servicekit/src/servicekit/consuming/assignment.py:Assignment.on_assign",
        kafka=(
            CREATE,
            # What earlier lessons have left would look as if it were read twice.
            f"{READ} my-popular",
            FIVE,
            f"{CONSUME} --from-beginning --group my-popular --max-messages 2",
            f"{GROUPS} --group my-popular",
            f"{READ} my-popular",
        ),
        topics=("article-topic",),
    ),
    Drill(
        name="one-group-stops",
        title=Text("토픽 하나, 그룹 둘", "One topic, two groups"),
        background=Text(
            "read-view는 화면에 보여 줄 글 목록을 만드는 서비스입니다. popular와 마찬가지로 서비스와 이름이 같은 컨슈머 그룹을 "
            "씁니다.",
            "read-view is the service that builds the lists of posts for the pages. Like popular, it has a consumer group of "
            "the same name.",
        ),
        question=Text(
            "popular와 read-view는 같은 토픽을 읽습니다. popular를 중지하면 read-view도 멈출까요?",
            "popular and read-view read the same topic. You stop popular. Does read-view stop too?",
        ),
        answers=(
            Text("함께 멈춘다", "Yes"),
            Text("느려진다", "It gets slower"),
            Text("상관없이 계속 읽는다", "No, it continues"),
        ),
        claim=2,
        button=Text("popular를 중지하고 글 쓰기", "Stop popular and write posts"),
        seconds=20,
        why=Text(
            "그룹마다 오프셋이 따로 있고, 레코드는 읽은 뒤에도 토픽에 남습니다. 그래서 한 그룹은 다른 그룹을 기다리지 않습니다. "
            "새 글은 바로 목록에 나왔고, 인기글만 늦었습니다.",
            "Each group has its own offsets, and records stay in the topic after they have been read. So no group waits for "
            "another. New posts were listed at once, and only the ranking of popular posts was late.",
        ),
        otherwise=Text(
            "read-view도 뒤처졌습니다. 그룹끼리는 기다리지 않지만 브로커와 컴퓨터는 함께 쓰므로, 아주 바쁠 때는 같이 느려질 수 "
            "있습니다.",
            "read-view fell behind as well. Groups do not wait for each other, but they share brokers and machines, so a very "
            "busy one can slow them all down.",
        ),
        code="broker/src/tinykraft/group/offsets.py:Offsets.commit",
        kafka=(
            CREATE,
            FIVE,
            f"{READ} my-read-view",
            f"{GROUPS} --group my-read-view",
            f"{READ} my-popular",
            f"{GROUPS} --all-groups",
        ),
        topics=("article-topic",),
    ),
    Drill(
        name="four-consumers",
        title=Text("파티션 셋, 컨슈머 넷", "Three partitions, four consumers"),
        question=Text(
            "파티션이 세 개인 토픽을 컨슈머 셋이 한 그룹으로 읽고 있습니다. 네 번째 컨슈머가 들어오면 어떻게 될까요?",
            "Three consumers of one group read a topic with three partitions. A fourth one joins. What happens?",
        ),
        answers=(
            Text("일을 나누어 맡아 더 빨라진다", "It takes a share, and the group gets faster"),
            Text("넷 가운데 하나는 맡을 파티션이 없어 쉰다", "One of the four gets no partition and is idle"),
            Text("그룹에 들어오지 못한다", "It is refused"),
        ),
        claim=1,
        button=Text("컨슈머 넷 켜기", "Start four consumers"),
        seconds=10,
        why=Text(
            "한 그룹 안에서는 파티션 하나를 컨슈머 하나만 읽습니다. 파티션이 셋뿐이므로 컨슈머 하나는 맡을 것이 없습니다. "
            "컨슈머가 들어오거나 나가면 그룹은 파티션을 다시 나누는데, 이를 리밸런스라고 합니다.",
            "Within a group, each partition is read by only one consumer. With three partitions, one of the four has nothing to "
            "read. Whenever a consumer joins or leaves, the group divides the partitions again, which is called a rebalance.",
        ),
        details=Text(
            "쉬던 컨슈머는 다른 컨슈머가 죽으면 커밋한 오프셋부터 이어 읽습니다. 이 실험은 리밸런스 방식 두 가지도 비교합니다. "
            "classic 프로토콜의 기본 할당 방식(range)에서는 모두가 파티션을 내놓고, 마지막 컨슈머가 리밸런스를 알아챌 때까지 "
            "기다립니다(여기서는 0.2초, 기본값으로는 3초까지). 새 프로토콜(group.protocol=consumer)에서는 옮겨 가는 파티션만 "
            "멈춥니다. 레코드는 20 ms마다 쓰므로 멈추지 않은 컨슈머도 그만큼은 기다립니다.",
            "When another consumer dies, the idle one takes over at the committed offset. The experiment also compares two ways "
            "to rebalance. Under the classic protocol with its default assignment strategy (range), all consumers give up their "
            "partitions and wait until the last one has noticed the rebalance (up to 0.2 s here, 3 s by default). Under the "
            "newer protocol (group.protocol=consumer), only the partitions that move are interrupted. A record is written every "
            "20 ms, so even an uninterrupted consumer waits that long.",
        ),
        otherwise=Text(
            "파티션이 다르게 나뉘었습니다. 토픽의 파티션이 넷 이상이면 네 번째 컨슈머도 일을 받고, 리밸런스가 끝나기 전에는 "
            "아직 아무것도 맡지 않은 컨슈머가 있습니다.",
            "The partitions were divided differently. With four partitions or more the fourth consumer gets one as well, and "
            "until a rebalance has ended some consumers have none yet.",
        ),
        code="libs/wire/src/tinykraft_wire/client/consumer_protocol.py:assign_range",
        kafka=(
            CREATE,
            f"for n in 1 2 3 4; do {CONSUME} --group my-four --timeout-ms 30000 & done; sleep 15",
            f"{GROUPS} --group my-four --members",
            f"for n in 1 2 3 4; do {CONSUME} --group my-new --command-property group.protocol=consumer --timeout-ms 40000 & done",
            f"sleep 25; {GROUPS} --group my-new --members --verbose; wait",
        ),
        topics=("playground",),
    ),
    Drill(
        name="coordinator-dies",
        title=Text("그룹을 맡은 브로커가 죽으면", "The group coordinator dies"),
        background=Text(
            "컨슈머 그룹마다 멤버와 커밋한 오프셋을 관리하는 브로커가 하나 있습니다. 이를 그 그룹의 코디네이터라고 합니다.",
            "For each consumer group, one broker manages the members and the committed offsets. It is called the group's "
            "coordinator.",
        ),
        question=Text(
            "read-view 그룹의 코디네이터를 강제 종료하면 어떻게 될까요?",
            "You kill the coordinator of the group read-view. What happens?",
        ),
        answers=(
            Text("그룹이 오프셋 0부터 다시 읽는다", "The group reads again from offset 0"),
            Text("다른 브로커가 오프셋을 이어받는다", "Another broker takes over its offsets"),
            Text("브로커가 돌아올 때까지 그룹이 멈춘다", "The group stops until the broker is back"),
        ),
        claim=1,
        button=Text("코디네이터 강제 종료", "Kill the coordinator"),
        seconds=20,
        why=Text(
            "커밋된 오프셋은 __consumer_offsets라는 일반 토픽에 저장되고, 다른 브로커에도 복제됩니다. 그 파티션의 새 리더가 새 "
            "코디네이터가 되어 오프셋을 이어받습니다.",
            "Committed offsets are in an ordinary topic, __consumer_offsets, which is replicated to other brokers. The new "
            "leader of the group's partition becomes its coordinator and takes over the offsets.",
        ),
        otherwise=Text(
            "새 코디네이터가 제때 나오지 않았거나 오프셋이 달라졌습니다. __consumer_offsets의 복제본이 하나뿐이면, 그 브로커가 "
            "돌아올 때까지 그룹은 커밋할 수 없습니다.",
            "No new coordinator was found in time, or the offsets were different. If __consumer_offsets has only one replica, "
            "the group cannot commit until that broker is back.",
        ),
        code="broker/src/tinykraft/group/shard.py:Shard.replay",
        kafka=(
            CREATE,
            f"{READ} my-popular",
            f"{GROUPS} --group my-popular --state",
            "id=$(" + GROUPS + " --group my-popular --state | sed -n 's/.* (\\([0-9]*\\)) .*/\\1/p'); " + KILL,
            f"{GROUPS} --group my-popular --state".replace("{broker}", "{brokers}"),
        ),
        topics=("article-topic", "comment-topic"),
    ),
)
