"""A page that only says something, and leads on."""

from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse


def notice(request: HttpRequest, title: str, text: str, onward: tuple[str, str], status: int = HTTPStatus.OK) -> HttpResponse:
    """`onward`: the address and the words of a link. Who logs in from here does not come back."""
    link_url, link_text = onward
    context = {"title": title, "text": text, "link_url": link_url, "link_text": link_text, "here": reverse("pages:home")}
    return render(request, "personal/notice.html", context, status=status)
