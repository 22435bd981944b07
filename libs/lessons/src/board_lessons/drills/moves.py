"""Korean and English texts of the drills (experiments) about migrating the brokers to Apache Kafka and back."""

from board_lessons.drill import Drill
from board_lessons.text import Text

ANSWERS = (
    Text("게시판을 멈춰야 한다", "The board has to stop"),
    Text("먼저 데이터를 복사해야 한다", "The data has to be copied first"),
    Text("같은 파일로 그대로 이어서 실행하면 된다", "Nothing else: the new brokers use the same files"),
)
CHECK = "{tinykraft} migrate check --bootstrap-server {brokers}"

# `claim` indexes the expected answer; `why` explains that result, `otherwise` any other. `kafka` is the same as shell commands.
DRILLS = (
    Drill(
        name="move-to-kafka",
        title=Text("Apache Kafka로 옮기기", "Moving to Apache Kafka"),
        question=Text(
            "사람들이 글을 쓰는 동안 브로커를 하나씩 Apache Kafka로 바꾸려고 합니다. 무엇이 필요할까요?",
            "While people are posting, you replace the brokers with Apache Kafka, one by one. What does that take?",
        ),
        answers=ANSWERS,
        claim=2,
        button=Text("Apache Kafka로 바꾸기", "Move to Apache Kafka"),
        seconds=100,
        why=Text(
            "디스크의 파일도, 브로커끼리 쓰는 프로토콜도 Kafka와 같습니다. 그래서 같은 디렉터리에서 켠 Apache Kafka는 꺼져 있던 "
            "동안의 레코드만 나머지 두 브로커에서 가져왔습니다.",
            "The files on disk and the protocol between brokers are Kafka's. So Apache Kafka started on the same directory, "
            "and fetched from the other two only what had been written meanwhile.",
        ),
        otherwise=Text(
            "옮기는 동안 글이 거절되었거나, 옮기기가 끝나지 않았습니다. 게시판은 옮기던 브로커를 원래대로 되돌립니다. 다시 "
            "누르면 멈춘 곳에서 이어집니다.",
            "Posts were refused, or the move did not finish. The broker that was being moved starts again as it was. Press again "
            "to continue from there.",
        ),
        code="cli/src/board_cli/deployment/apache_kafka.py:ApacheKafka.command",
        kafka=(CHECK,),
        topics=("article-topic",),
    ),
    Drill(
        name="move-back",
        title=Text("Apache Kafka에서 돌아오기", "Coming back from Apache Kafka"),
        question=Text(
            "Apache Kafka로 바꾼 브로커를 글쓰기를 멈추지 않고 원래의 브로커로 되돌리려고 합니다. 무엇이 필요할까요?",
            "While people are posting, you replace Apache Kafka with this project's brokers again. What does that take?",
        ),
        answers=ANSWERS,
        claim=2,
        button=Text("원래 브로커로 되돌리기", "Move back"),
        seconds=60,
        why=Text(
            "Apache Kafka가 쓴 파일을 원래의 브로커가 그대로 읽습니다. 옮겨 가 있던 동안 받은 글도 같은 디렉터리에 있습니다.",
            "This project's brokers read the files that Apache Kafka has written. What was posted meanwhile is in the same "
            "directories.",
        ),
        otherwise=Text(
            "돌아오는 동안 글이 거절되었거나, 되돌리기가 끝나지 않았습니다. Apache Kafka에서 새 기능을 켰다면 먼저 꺼야 "
            "합니다. 무엇을 꺼야 하는지는 점검 명령이 알려 줍니다.",
            "Posts were refused, or the move did not finish. Newer features that were turned on in Apache Kafka have to be "
            "turned off first; the check names them.",
        ),
        code="cli/src/board_cli/deployment/apache_kafka.py:ApacheKafka.save",
        kafka=(f"{CHECK} --back",),
        topics=("article-topic",),
    ),
)
