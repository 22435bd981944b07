"""The database model of the site's settings. It has at most one row; without it, every field has its default."""

from django.db import models

NAME_MAX, TAGLINE_MAX, RULES_MAX = 40, 200, 10_000
ONLY_ID = 1


class Mode(models.TextChoices):
    """The site's purpose: CLUB hides Kafka from members, and LEARNER shows it to everybody (see `site.mode`)."""

    CLUB = "club"
    LEARNER = "learner"


class Accent(models.TextChoices):
    """The colours that staff choose from. `_tokens.css` defines them."""

    PINE = "pine"
    TEAL = "teal"
    INDIGO = "indigo"
    PLUM = "plum"
    ROSE = "rose"
    CLAY = "clay"
    INK = "ink"


class Step(models.TextChoices):
    """The steps of the staff's set-up checklist that count as done once their form is saved, even with the default values."""

    LOOK = "look"
    ACCESS = "access"
    BOARDS = "boards"
    INVITED = "invited"


class Site(models.Model):
    """The site's settings. `rules` is Markdown."""

    id = models.SmallIntegerField(primary_key=True, default=ONLY_ID)
    name = models.CharField(max_length=NAME_MAX, default="board")
    tagline = models.CharField(max_length=TAGLINE_MAX, default="")
    rules = models.TextField(default="")
    # Empty on a board from before there were modes, until staff choose one.
    mode = models.CharField(max_length=10, default="", db_default="")
    accent = models.CharField(max_length=10, default=Accent.INDIGO.value, db_default=Accent.INDIGO.value)
    # A small WebP file, and its hash, which is in its URL so that browsers notice a new logo. Both are empty without a logo.
    logo = models.BinaryField(default=b"", db_default=b"")
    logo_hash = models.CharField(max_length=16, default="", db_default="")
    zone = models.CharField(max_length=100, default="", db_default="")  # Such as Europe/London; see `site.zone`.
    # The completed values of `Step`, with a space before each.
    saved_steps = models.CharField(max_length=100, default="", db_default="")
    hides_checklist = models.BooleanField(default=False, db_default=False)
    # Whether the board had accounts before there was a settings page.
    is_upgraded = models.BooleanField(default=False, db_default=False)

    class Meta:
        db_table = "site"
