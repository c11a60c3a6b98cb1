"""The queues of RabbitMQ. See https://www.rabbitmq.com/amqp-0-9-1-quickref. pika encodes the frames."""

from itertools import count

from pika import frame, spec
from store import GARBAGE, Refused, appending, as_bytes, without

CHANNEL = 1
TOKEN = 0
CAPABILITIES = {"capabilities": {"publisher_confirms": True, "basic.nack": True}}

# The answers to the requests that open and close a channel.
FORMALITIES = {
    spec.Connection.StartOk: spec.Connection.Tune(channel_max=1, frame_max=1 << 17),
    spec.Connection.Open: spec.Connection.OpenOk(),
    spec.Connection.Close: spec.Connection.CloseOk(),
    spec.Channel.Open: spec.Channel.OpenOk(),
    spec.Channel.Close: spec.Channel.CloseOk(),
    spec.Confirm.Select: spec.Confirm.SelectOk(),
}

known_locks = set()


async def serve(connection):
    await connection.reader.readexactly(len(b"AMQP0091"))
    connection.send(frame.Method(0, spec.Connection.Start(server_properties=CAPABILITIES)).marshal())

    channel = Channel(connection.store, connection.node)
    try:
        while True:
            request = await read_frame(connection.reader)
            if type(request.method) in FORMALITIES:
                connection.send(frame.Method(request.channel_number, FORMALITIES[type(request.method)]).marshal())
            elif isinstance(request.method, spec.Basic.Publish):
                await read_frame(connection.reader)
                body = await read_frame(connection.reader)
                connection.answer(channel.publish(request.method.routing_key, int(body.fragment)))
            elif isinstance(request.method, spec.Basic.Get):
                connection.answer(channel.get(request.method.queue))
            elif isinstance(request.method, spec.Basic.Ack):
                del channel.unacknowledged[request.method.delivery_tag]
            elif isinstance(request.method, spec.Basic.Reject):
                channel.hand_back(request.method.delivery_tag)
    finally:
        for tag in list(channel.unacknowledged):
            channel.hand_back(tag)


async def read_frame(reader):
    head = await reader.readexactly(7)
    rest = await reader.readexactly(int.from_bytes(head[3:], "big") + 1)
    return frame.decode_frame(head + rest)[1]


class Channel:
    def __init__(self, store, node):
        self.store = store
        self.node = node
        self.unacknowledged = {}
        self._publications = count(1)
        self._deliveries = count(1)

    def publish(self, queue, element):
        self.store.tick()
        confirmation = frame.Method(CHANNEL, spec.Basic.Ack(next(self._publications))).marshal()
        try:
            self.store.write({queue: appending(element)})
        except Refused:
            return with_content(spec.Basic.Return(312, "NO_ROUTE", "", queue), element) + confirmation
        return confirmation

    def get(self, queue):
        store = self.store
        is_lock = queue.startswith("lock-")
        if is_lock and queue not in known_locks:
            known_locks.add(queue)
            store.apply({queue: appending(TOKEN)})

        store.tick()
        element = store.wrong_value(GARBAGE)
        if element is None:
            elements = store.read(self.node, queue, store.view(self.node)).value
            if not elements:
                return frame.Method(CHANNEL, spec.Basic.GetEmpty()).marshal()

            # To take a lock is the write that a broker can lose.
            element = elements[0]
            if not (is_lock and store.tells("lose")):
                store.apply({queue: without(element)})

        tag = next(self._deliveries)
        self.unacknowledged[tag] = (queue, element)
        return with_content(spec.Basic.GetOk(tag, False, "", queue, 0), element)

    def hand_back(self, tag):
        queue, element = self.unacknowledged.pop(tag)
        copies = (element, element) if self.store.tells("repeat") else (element,)
        self.store.apply({queue: lambda elements: (*copies, *(elements or ()))})


def with_content(method, element):
    body = as_bytes(element)
    frames = [frame.Method(CHANNEL, method), frame.Header(CHANNEL, len(body), spec.BasicProperties())]
    if body:
        frames.append(frame.Body(CHANNEL, body))
    return b"".join(each.marshal() for each in frames)
