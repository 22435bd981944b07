"""Former import paths of this service, and where each leads today (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "article.api:HiddenView": "article.moderation_api:HiddenView",
    "article.api:HideInput": "board_rules.decisions.api:HideInput",
    "article.services:article_hide": "article.moderation:article_hide",
}
