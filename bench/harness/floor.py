"""The floor: a server on the broker's event loop that only answers, to show what the client, the kernel and Python cost.

It checks nothing, stores nothing and serves no consumer. Every topic exists, and a Produce gets a prepared response. Run it with
a port as its argument.
"""

import asyncio
import sys
from functools import cache

import uvloop
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.headers import decode_request_header, encode_response_header, peek_api
from tinykraft_wire.protocol.message import Message
from tinykraft_wire.protocol.messages import api_versions, create_topics, delete_topics, fetch, metadata, produce

HOST, NODE_ID, PARTITIONS = "127.0.0.1", 1, 3
# Several times the largest request that the clients send.
BUFFER_BYTES, SIZE_BYTES = 8 << 20, 4
# The highest version that is offered of each API. These name their topics, where later ones use ids.
VERSIONS = {
    api_versions.ApiVersionsRequest: 3,
    metadata.MetadataRequest: 9,
    produce.ProduceRequest: 9,
    create_topics.CreateTopicsRequest: 4,
    delete_topics.DeleteTopicsRequest: 1,
    # It is never sent, but librdkafka writes the current record format only to a broker that offers it.
    fetch.FetchRequest: 4,
}
FIRST_FLEXIBLE = {api_versions.ApiVersionsRequest: 3, metadata.MetadataRequest: 9, produce.ProduceRequest: 9}
REQUESTS = {request.API_KEY: request for request in VERSIONS}


class Answering(asyncio.BufferedProtocol):
    """One connection. Requests are read in place, so their records are never copied."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._buffer = memoryview(bytearray(BUFFER_BYTES))
        self._start = self._end = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def get_buffer(self, sizehint: int) -> memoryview:
        if self._start == self._end or self._start > BUFFER_BYTES // 2:
            rest = self._end - self._start
            self._buffer[:rest] = self._buffer[self._start : self._end]
            self._start, self._end = 0, rest
        return self._buffer[self._end :]

    def buffer_updated(self, nbytes: int) -> None:
        self._end += nbytes
        responses = []
        while (body := self._start + SIZE_BYTES) <= self._end:
            end = body + int.from_bytes(self._buffer[self._start : body], "big")
            if end > self._end:
                break
            response = answer(self._buffer[body:end], self._port)
            responses.append(len(response).to_bytes(SIZE_BYTES, "big") + response)
            self._start = end
        self._transport.write(b"".join(responses))


def answer(frame: memoryview, port: int) -> bytes:
    """Return the response to a request, without its size."""
    key, version, correlation_id = peek_api(frame)
    kind = REQUESTS[key]
    _, position = decode_request_header(frame, FIRST_FLEXIBLE.get(kind))
    request, _ = codec.decode_prefix(kind, version, frame, position)
    header = encode_response_header(correlation_id, key, flexible=version >= FIRST_FLEXIBLE.get(kind, version + 1))
    if kind is produce.ProduceRequest:
        (topic,) = request.topic_data
        return header + _acknowledgement(version, topic.name, *[partition.index for partition in topic.partition_data])
    return header + b"".join(codec.encode(_response(request, port), version))


@cache
def _acknowledgement(version: int, topic: str, *indexes: int) -> bytes:
    partitions = [produce.PartitionProduceResponse(index=index) for index in indexes]
    response = produce.ProduceResponse(responses=[produce.TopicProduceResponse(name=topic, partition_responses=partitions)])
    return b"".join(codec.encode(response, version))


def _response(request: Message, port: int) -> Message:
    match request:
        case metadata.MetadataRequest(topics=topics):
            own = {"leader_id": NODE_ID, "replica_nodes": [NODE_ID], "isr_nodes": [NODE_ID]}
            partitions = [metadata.MetadataResponsePartition(partition_index=index, **own) for index in range(PARTITIONS)]
            return metadata.MetadataResponse(
                brokers=[metadata.MetadataResponseBroker(node_id=NODE_ID, host=HOST, port=port)],
                controller_id=NODE_ID,
                topics=[metadata.MetadataResponseTopic(name=topic.name, partitions=partitions) for topic in topics or ()],
            )
        case create_topics.CreateTopicsRequest(topics=topics):
            created = [create_topics.CreatableTopicResult(name=topic.name) for topic in topics]
            return create_topics.CreateTopicsResponse(topics=created)
        case delete_topics.DeleteTopicsRequest(topic_names=names):
            return delete_topics.DeleteTopicsResponse(responses=[delete_topics.DeletableTopicResult(name=name) for name in names])
    offered = [api_versions.ApiVersion(api_key=kind.API_KEY, max_version=version) for kind, version in VERSIONS.items()]
    return api_versions.ApiVersionsResponse(api_keys=offered)


async def serve(port: int) -> None:
    server = await asyncio.get_running_loop().create_server(lambda: Answering(port), HOST, port)
    await server.serve_forever()


if __name__ == "__main__":
    uvloop.run(serve(int(sys.argv[1])))
