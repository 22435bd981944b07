"""The table of the site: one row, or none until staff have saved one."""

from django.db import models

NAME_MAX, TAGLINE_MAX, RULES_MAX = 40, 200, 10_000
ONLY_ID = 1


class Site(models.Model):
    """`rules` are Markdown."""

    id = models.SmallIntegerField(primary_key=True, default=ONLY_ID)
    name = models.CharField(max_length=NAME_MAX, default="board")
    tagline = models.CharField(max_length=TAGLINE_MAX, default="")
    rules = models.TextField(default="")

    class Meta:
        db_table = "site"
