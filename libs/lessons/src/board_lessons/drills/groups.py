"""Korean and English texts of the drills (experiments) about consumer groups. `popular` and `read-view` are two services."""

from board_lessons.drill import Drill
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
        question=Text(
            "인기글을 만드는 popular를 멈추고 글을 다섯 개 쓰면 어떻게 될까요?",
            "popular, which ranks posts, is stopped. You write five posts. What happens?",
        ),
        answers=(
            Text("글쓰기가 거절된다", "They are refused"),
            Text("popular는 그 글들을 영영 모른다", "popular never learns of them"),
            Text("popular가 돌아와서 나중에 읽는다", "popular reads them when it is back"),
        ),
        claim=2,
        button=Text("popular를 멈추고 글 다섯 개 쓰기", "Stop popular and write five posts"),
        seconds=20,
        why=Text(
            "프로듀서는 브로커에 쓰고, 컨슈머는 자기가 준비됐을 때 브로커에서 읽습니다. 레코드는 읽히기를 기다리며 토픽에 "
            "남습니다. 그래서 popular는 돌아온 뒤 밀린 다섯 개를 차례로 읽었고, 글을 쓴 사람은 영향을 받지 않았습니다.",
            "Producers write to a broker, and consumers read from it when they are ready. Records wait in the topic. So "
            "popular read all five when it was back, and the writer noticed nothing.",
        ),
        otherwise=Text(
            "글이 거절되었거나, popular가 돌아온 뒤에도 다 읽지 못했습니다. 컨슈머가 토픽의 보존 기간보다 오래 멈춰 있으면 "
            "지워진 레코드는 읽을 수 없습니다.",
            "Posts were refused, or popular had not read them all after it was back. A consumer that is down for longer than "
            "the topic's retention misses what was deleted.",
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
        title=Text("죽었다 살아난 컨슈머", "A consumer that was killed"),
        question=Text(
            "popular를 갑자기 죽이고(kill -9) 다시 켜면, 토픽을 어디서부터 읽을까요?",
            "popular is killed (kill -9) and starts again. Where in the topic does it continue?",
        ),
        answers=(
            Text("맨 처음부터 다시", "At the beginning"),
            Text("읽던 곳부터 이어서", "Where it was"),
            Text("맨 끝부터, 그사이의 글은 건너뛰고", "At the end, without what came meanwhile"),
        ),
        claim=1,
        button=Text("popular 죽이기", "Kill popular"),
        seconds=20,
        why=Text(
            "그룹이 파티션마다 커밋한 오프셋은 컨슈머가 죽어도 브로커에 남아서, 그룹 이름만 아는 새 컨슈머도 거기서부터 "
            "읽었습니다. 다만 처리하고 커밋하기 전에 죽으면 그 레코드는 다시 읽힙니다. 그래서 popular는 읽은 위치를 인기 "
            "점수와 같은 트랜잭션으로 자기 저장소에도 저장해 두고, 그 위치에서 이어 읽습니다.",
            "The brokers keep the offset that the group has committed for each partition, so a new consumer that knew only the "
            "group's name began there. A record that was processed but not yet committed would be read again. That is why "
            "popular also saves its position with its counts in one transaction, and continues from this copy.",
        ),
        otherwise=Text(
            "popular나 새 컨슈머가 읽던 곳에서 이어 읽지 못했습니다. 누가 그룹의 오프셋을 옮겼을 수 있습니다. popular는 자기 "
            "저장소가 비워지면 맨 처음부터 다시 읽습니다.",
            "popular or the new consumer did not continue where the group was. Somebody may have moved the group's offsets. "
            "When its store has been emptied, popular reads from the beginning.",
        ),
        code="libs/servicekit/src/servicekit/consuming/runner.py:GroupConsumer._assigned",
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
        title=Text("그룹 하나가 멈추면", "One group stops"),
        question=Text(
            "popular와 read-view는 같은 토픽을 읽는 서로 다른 그룹입니다. popular를 멈추면 read-view도 멈출까요?",
            "popular and read-view are two groups that read the same topic. popular is stopped. Does read-view stop, too?",
        ),
        answers=(
            Text("함께 멈춘다", "Yes"),
            Text("느려진다", "It gets slower"),
            Text("상관없이 계속 읽는다", "No, it continues"),
        ),
        claim=2,
        button=Text("popular를 멈추고 글 쓰기", "Stop popular and write posts"),
        seconds=20,
        why=Text(
            "그룹마다 자기 오프셋이 따로 있고, 레코드는 읽혀도 토픽에 남습니다. 그래서 한 그룹은 다른 그룹을 기다리지 "
            "않습니다. 새 글은 read-view를 거쳐 바로 화면에 나왔고, 인기글만 잠시 늦었습니다.",
            "Each group has offsets of its own, and records stay in the topic after they have been read. So no group waits for "
            "another. New posts were shown at once by way of read-view, and only the popular ones were late.",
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
            Text("넷 가운데 하나는 맡을 파티션이 없어 쉰다", "One of the four has no partition and idles"),
            Text("그룹에 들어오지 못한다", "It is refused"),
        ),
        claim=1,
        button=Text("컨슈머 넷 켜기", "Start four consumers"),
        seconds=10,
        why=Text(
            "한 그룹 안에서는 파티션 하나를 컨슈머 하나만 읽으므로, 남는 컨슈머는 쉬다가 다른 컨슈머가 죽으면 커밋된 "
            "오프셋부터 이어 읽습니다(커밋하지 못한 레코드는 한 번 더 읽힙니다). classic 프로토콜의 기본 할당 방식(range)에서는 "
            "누가 들어오면 모두 파티션을 내놓고 마지막 컨슈머의 하트비트(여기서는 0.2초, 기본값은 3초 간격)를 기다리지만, "
            "group.protocol=consumer에서는 classic의 cooperative-sticky처럼 옮겨 가는 파티션만 멈춥니다. 레코드는 20 ms마다 "
            "썼으므로 멈추지 않은 컨슈머도 그만큼은 기다리고, 컴퓨터가 바쁘면 더 기다립니다.",
            "Within a group each partition has one consumer, so the fourth waits until another one dies, and then continues from "
            "the committed offset, reading again what was not committed. Under the classic protocol with its default assignor "
            "(range), a join makes all give up their partitions and wait for the last one's heartbeat (every 0.2 s here, 3 s by "
            "default), while under group.protocol=consumer only partitions that move pause, as with classic's "
            "cooperative-sticky. A record was written every 20 ms, so a consumer that never paused waits that long too, and "
            "longer on a busy machine.",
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
            f"sleep 25; {GROUPS} --group my-new --members --verbose",
        ),
        topics=("playground",),
    ),
    Drill(
        name="coordinator-dies",
        title=Text("그룹을 맡은 브로커가 죽으면", "The group coordinator dies"),
        question=Text(
            "그룹마다 오프셋을 맡아 두는 브로커(코디네이터)가 하나 있습니다. read-view의 코디네이터를 끄면 어떻게 될까요?",
            "One broker, the coordinator, keeps the offsets of a group. The coordinator of read-view is killed. What happens?",
        ),
        answers=(
            Text("그룹이 오프셋 0부터 다시 읽는다", "The group reads again from offset 0"),
            Text("다른 브로커가 오프셋을 이어받는다", "Another broker takes over its offsets"),
            Text("브로커가 돌아올 때까지 그룹이 멈춘다", "The group stops until the broker is back"),
        ),
        claim=1,
        button=Text("코디네이터 끄기", "Kill the coordinator"),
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
            "id=$(" + GROUPS + " --group my-popular --state | sed -n 's/.* (\\([0-9]*\\)) .*/\\1/p'); {kill}",
            f"{GROUPS} --group my-popular --state".replace("{broker}", "{brokers}"),
        ),
        topics=("article-topic", "comment-topic"),
    ),
)
