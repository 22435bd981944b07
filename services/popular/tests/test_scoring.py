"""Formulas that a learner might write: each gives a right ranking, and `weights` only if it is a weighted sum."""

import math
from datetime import date

import pytest
from django.test import Client
from event_histories import History
from popular import scoring, selectors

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
def test_ranking_and_weights_follow_the_formula(formula, ranked_likes, weights, feed, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scoring, "score", formula)
    monkeypatch.setattr(selectors, "today", lambda: date(2026, 3, 1))
    for article_id, likes in enumerate((2, 0, 3, 1), start=100):
        history = History(str(article_id))
        history.create()
        for _ in range(likes):
            history.like()
        feed.deliver(*history.events)

    response = Client().get("/v1/popular").json()

    expected = [(likes, formula(likes, 0, 0)) for likes in ranked_likes]
    assert [(item["like_count"], item["score"]) for item in response["items"]] == expected
    assert response["weights"] == weights
