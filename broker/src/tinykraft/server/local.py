"""Runs a request that this node sends to itself by calling its handler directly, without encoding or a connection."""

from collections.abc import Iterator
from types import GeneratorType

from tinykraft_wire.client.exchange import OnDone, RequestFailed
from tinykraft_wire.protocol.message import Request, Response

from tinykraft.principal import THIS_NODE
from tinykraft.server.api_table import BY_KEY
from tinykraft.server.services import BrokerServices, RequestContext, closing_reason


def run_locally(request: Request, on_done: OnDone, broker: BrokerServices) -> None:
    """Run the request in its newest version. `on_done` gets the response, or `RequestFailed` if the handler raises."""
    api = BY_KEY[request.API_KEY]
    context = RequestContext(
        api.last, f"broker-{broker.node_id}", "this node", broker.config.inter_broker_listener_name, on_done, principal=THIS_NODE
    )

    def steps() -> Iterator[None]:
        try:
            reply = api.handler(request, context, broker)
            if isinstance(reply, GeneratorType):  # a slow handler is a generator, which returns its reply at the end
                reply = yield from reply
        except Exception as error:  # noqa: BLE001 - it fails this request, not the node
            on_done(RequestFailed(closing_reason(error, request, context)))
            return
        if isinstance(reply, Response):  # otherwise the handler responds later, through the context
            on_done(reply)

    broker.slices.add(steps())  # the event loop runs the generator a few steps at a time, between other requests
