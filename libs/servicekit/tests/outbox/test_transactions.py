"""`unit_of_work` refuses code that would run outside its transaction, and says what to write instead."""

import asyncio
from functools import wraps

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.core.exceptions import SynchronousOnlyOperation
from django.test import RequestFactory
from django.utils.decorators import method_decorator
from django.views import View
from servicekit.outbox import NewEvent, publish, unit_of_work
from servicekit.testing import published

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
ADVICE = r"await sync_to_async\(save\)"


def save() -> None:
    publish(NewEvent("order.placed", 7, {}, topic="orders"))


async def coroutine() -> None:
    await sync_to_async(save)()


async def async_generator():
    yield await coroutine()


def generator():
    yield save()


class AsyncView(View):
    async def post(self, request):
        await coroutine()


@pytest.mark.parametrize("function", [coroutine, async_generator, sync_to_async(save), AsyncView.as_view()])
def test_an_async_function_cannot_be_decorated(function) -> None:
    with pytest.raises(TypeError, match=ADVICE):
        unit_of_work()(function)


def test_a_generator_cannot_be_decorated() -> None:
    with pytest.raises(TypeError, match=r"Write `with unit_of_work\(\):` inside it"):
        unit_of_work()(generator)


def test_the_decorator_needs_its_parentheses() -> None:
    with pytest.raises(TypeError, match="parentheses"):
        unit_of_work(save)


@pytest.mark.parametrize("function", [coroutine, async_generator])
def test_a_function_that_returns_async_code_is_rolled_back(function) -> None:
    @unit_of_work()
    @wraps(function)
    def wrapper():
        save()
        return function()

    with pytest.raises(TypeError, match=ADVICE):
        wrapper()
    assert published() == []


@pytest.mark.parametrize("name", ["post", "dispatch"])
def test_an_async_view_class_is_refused_before_it_writes(name: str) -> None:
    view = method_decorator(unit_of_work(), name=name)(type("Decorated", (AsyncView,), {})).as_view()

    async def serve():
        await view(RequestFactory().post("/"))

    with pytest.raises((TypeError, SynchronousOnlyOperation), match=ADVICE):
        async_to_sync(serve)()
    assert published() == []


def test_a_coroutine_cannot_open_it() -> None:
    async def with_async():
        async with unit_of_work():
            await coroutine()

    async def without_async():
        with unit_of_work():
            await coroutine()

    with pytest.raises(TypeError, match=ADVICE):
        asyncio.run(with_async())
    with pytest.raises(SynchronousOnlyOperation, match=ADVICE):
        asyncio.run(without_async())


def test_the_advice_works() -> None:
    async_to_sync(sync_to_async(unit_of_work()(save)))()
    assert len(published()) == 1
