"""Tests of the cached URL reversing: it gives the same paths as Django's, and does not fail for an unusual argument.

`cached_reverse` is a faster `reverse`, and `CachedURLNode` makes the templates' {% url %} tag use it.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

import board_web
import pytest
from board_web.kafka.standalone import urls as standalone_urls
from board_web.shared.ui.reversing import CachedURLNode, cached_reverse
from django.template import Context, Template
from django.template.loader import get_template
from django.urls import NoReverseMatch, get_resolver, resolve, reverse


def patterns() -> Iterator[tuple[str, int]]:
    """The name of each URL pattern of the service's apps, and the number of its arguments."""
    for app in get_resolver("board_web.urls").url_patterns:
        for pattern in app.url_patterns:
            assert app.namespace and pattern.name, f"{pattern} needs a name, and its urls.py an app_name"
            yield f"{app.namespace}:{pattern.name}", len(pattern.pattern.converters)


def test_every_pattern_has_its_own_name_and_the_path_that_django_gives() -> None:
    found = list(patterns())
    assert len(dict(found)) == len(found) > 90
    for name, count in found:
        arguments = range(1, count + 1)
        assert cached_reverse(name, *arguments) == reverse(name, args=arguments)
        assert resolve(cached_reverse(name, *arguments)).view_name == name


@pytest.mark.ci
def test_every_url_tag_names_a_pattern_and_has_its_arguments() -> None:
    """Also in the branches of templates that no other test renders."""
    paths = Path(board_web.__file__).parent.glob("**/templates/*/*.html")
    sources = [get_template(f"{path.parent.name}/{path.name}").template.source for path in paths]
    tags = [tag for source in sources for tag in re.findall(r"{% url .*?%}", source)]
    nodes = [Template("{% load console %}" + tag).nodelist[1] for tag in tags]  # That library has the filter `group_path`.
    without_a_board = [(route.name, 0) for route in standalone_urls.urlpatterns if getattr(route, "name", None)]
    assert len(nodes) > 150 and all(isinstance(node, CachedURLNode) for node in nodes)
    assert {(node.view_name.var, len(node.args)) for node in nodes} <= {*patterns(), *without_a_board}


@pytest.mark.parametrize("group", ["a/../b", "a\"><b c='&", "a?b#c%41 d", "{0}", "987654321", "주문 처리"])
def test_any_text_is_one_segment_of_the_path(group: str) -> None:
    path = Template("{% url 'console:group' group %}").render(Context({"group": group}))
    assert re.fullmatch(r"/console/groups/[\w.%]+", path)
    assert resolve(unquote(path)).kwargs == {"group": group}


@pytest.mark.parametrize(("value", "path"), [("", "/a/"), (None, "/a/None"), (0, "/a/0"), ("\n", "/a/%0A"), ("\ud800", "/a/%3F")])
def test_a_value_that_the_pattern_refuses_does_not_fail_the_page(value: object, path: str) -> None:
    assert Template("{% url 'pages:article' value %}").render(Context({"value": value})) == path


@pytest.mark.parametrize("tag", ["{% url 'pages:nothing' %}", "{% url 'pages:article' %}", "{% url 'pages:home' 1 %}"])
def test_a_wrong_name_or_number_of_arguments_is_an_error(tag: str) -> None:
    with pytest.raises(NoReverseMatch):
        Template(tag).render(Context())


def test_the_other_forms_of_the_tag_work() -> None:
    source = "{% url 'pages:person' '민지' as path %}{{ path }} {% url 'pages:article' article_id=7 %}"
    assert Template(source).render(Context()) == "/u/민지 /a/7"
