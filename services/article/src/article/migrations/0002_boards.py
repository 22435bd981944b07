"""Adds the table of boards, with six default boards (four on a new club site), and one for each other `board_id` in use."""

import django.db.models.deletion
from django.apps.registry import Apps
from django.db import migrations, models
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from servicekit.config import board_mode

FIRST = [  # The default boards: slug, Korean name, English name.
    ("free", "자유", "Free talk"),
    ("questions", "질문", "Questions"),
    ("kafka", "카프카", "Kafka"),
    ("django", "장고", "Django"),
    ("show", "자랑", "Showcase"),
    ("notice", "공지", "Notices"),
]
FOR_LEARNERS = ("kafka", "django")  # Left out with BOARD_MODE=club, where the site serves a community and not Kafka learners.


def make_boards(apps: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    board, article = apps.get_model("article", "Board"), apps.get_model("article", "Article")
    is_new_club = board_mode.of_new_board() == board_mode.CLUB and not article.objects.exists()
    for board_id, (slug, name_ko, name_en) in enumerate(FIRST, start=1):
        if not (is_new_club and slug in FOR_LEARNERS):
            board.objects.create(id=board_id, slug=slug, name_ko=name_ko, name_en=name_en)
    used = article.objects.filter(board_id__gt=len(FIRST)).order_by("board_id").values_list("board_id", flat=True).distinct()
    for board_id in used:
        board.objects.create(id=board_id, slug=f"board-{board_id}", name_ko=f"게시판 {board_id}", name_en=f"Board {board_id}")


class Migration(migrations.Migration):
    dependencies = [("article", "0001_initial")]
    operations = [
        migrations.CreateModel(
            name="Board",
            fields=[
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("slug", models.CharField(max_length=50, unique=True)),
                ("name_ko", models.CharField(max_length=50)),
                ("name_en", models.CharField(max_length=50)),
            ],
            options={"db_table": "board"},
        ),
        migrations.RunPython(make_boards, migrations.RunPython.noop),
        migrations.RemoveIndex("article", "article_board"),
        migrations.RenameField("article", "board_id", "board"),  # The plain integer becomes a foreign key, in the same column.
        migrations.AlterField(
            "article",
            "board",
            models.ForeignKey(
                db_index=False, on_delete=django.db.models.deletion.PROTECT, related_name="articles", to="article.board"
            ),
        ),
        migrations.AddIndex("article", models.Index(fields=["board", "-id"], name="article_board")),
        migrations.AlterField(
            "like",
            "article",
            models.ForeignKey(
                db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name="likes", to="article.article"
            ),
        ),
    ]
