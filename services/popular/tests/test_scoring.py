"""Formulas that a learner might write: each gives a right ranking, and `weights` only if it is a weighted sum."""

import math
import runpy
from dataclasses import replace
from datetime import timedelta

import pytest
from board_events import article
from django.apps import apps
from django.test import Client
from event_histories import BEGIN, History
from popular import consumers, scoring
from popular.weights import explain
from reading_suite import Feed

# Each has the formula, the like counts of the listed articles in order, and the weights.
FORMULAS = {
    "fractions": (lambda likes, comments, views: likes / 10 - views, [3, 2, 1], {"like": 0.1, "comment": 0, "view": -1}),
    "below zero": (lambda likes, comments, views: 2 - likes, [0, 1], None),
    "logarithm": (lambda likes, comments, views: math.log1p(likes), [3, 2, 1], None),
    "ratio": (lambda likes, comments, views: likes / (views + 1), [3, 2, 1], None),
    "bonus for one count": (lambda likes, comments, views: 10 if likes == 2 else likes, [2, 3, 1], None),
    "overflow for a sample": (lambda likes, comments, views: likes * math.exp(views), [3, 2, 1], None),
}


@pytest.mark.parametrize(("formula", "ranked_likes", "weights"), FORMULAS.values(), ids=FORMULAS)
def test_ranking_and_weights_follow_the_formula(formula, ranked_likes, weights, feed, monkeypatch, set_clock) -> None:
    monkeypatch.setattr(scoring, "score", lambda likes, comments, views, *others: formula(likes, comments, views))
    set_clock(BEGIN)
    for article_id, likes in enumerate((2, 0, 3, 1), start=100):
        history = History(str(article_id))
        history.create()
        for _ in range(likes):
            history.like()
        feed.deliver(*history.events)

    response = Client().get("/v1/popular").json()

    expected = [(likes, formula(likes, 0, 0)) for likes in ranked_likes]
    assert [(item["like_count"], item["score"]) for item in response["items"]] == expected
    assert response["weights"] is None if weights is None else response["weights"].items() >= weights.items()
    for item in response["items"]:
        assert sum(term["points"] for term in item["explanation"]) == pytest.approx(item["score"])


def test_a_declared_count_is_consumed_ranked_and_explained(store, monkeypatch, set_clock) -> None:
    votes = scoring.RankedCount("votes", (article.VOTED,), "voter_count", "vote_version")
    monkeypatch.setattr(scoring, "COUNTS", (*scoring.COUNTS[:3], votes))
    monkeypatch.setattr(scoring, "score", lambda likes, comments, views, votes: likes + votes * 5)
    # The handlers are registered when their module is imported.
    monkeypatch.setattr(apps.get_app_config("popular"), "projection", runpy.run_path(consumers.__file__)["PROJECTION"])
    created = History("100").create()
    set_clock(BEGIN + timedelta(hours=1))
    voted = replace(created, type=article.VOTED, data={"article_id": "100", "voter_count": 2, "vote_version": 2})
    Feed(store).deliver(created, voted)

    for query in ({"period": "24h"}, {}):
        (item,) = Client().get("/v1/popular", query).json()["items"]
        assert (item["score"], item["explanation"][-1]) == (10, {"name": "votes", "count": 2, "weight": 5, "points": 10})


def test_formula_that_is_undefined_for_zero_is_still_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scoring, "score", lambda likes, comments, *others: likes / comments)
    other_counts = [0] * (len(scoring.COUNTS) - 2)
    terms = explain((6, 2, *other_counts), None)
    assert [term["points"] for term in terms] == [0, 3, *other_counts]
