"""Renders a simple page with a message and one link."""

from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse


def notice(request: HttpRequest, title: str, text: str, onward: tuple[str, str], status: int = HTTPStatus.OK) -> HttpResponse:
    """Render the page. `onward` is the link's URL and label. `here`, where a log-in from this page leads, is the home page."""
    link_url, link_text = onward
    context = {"title": title, "text": text, "link_url": link_url, "link_text": link_text, "here": reverse("pages:home")}
    return render(request, "pages/notice.html", context, status=status)
