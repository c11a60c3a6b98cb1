"""One tube of beanstalkd. See https://github.com/beanstalkd/beanstalkd/blob/master/doc/protocol.txt."""

from store import GARBAGE, Refused, appending, as_bytes, without

TUBE = "default"


async def serve(connection):
    store = connection.store
    reserved = None

    try:
        while True:
            name, *arguments = (await connection.reader.readuntil(b"\r\n")).split()
            store.tick()

            if name == b"put":
                body = await connection.reader.readexactly(int(arguments[-1]) + 2)
                connection.answer(put(store, int(body)))
            elif name == b"delete":
                reserved = None
                connection.answer(b"DELETED\r\n")
            elif (reserved := reserve(store, connection.node)) is None:
                connection.answer(b"TIMED_OUT\r\n")
            else:
                body = as_bytes(reserved)
                connection.answer(b"RESERVED 1 %d\r\n%s\r\n" % (len(body), body))
    finally:
        if reserved is not None:
            store.apply({TUBE: appending(reserved)})


def put(store, element):
    try:
        store.write({TUBE: appending(element)})
    except Refused:
        return b"OUT_OF_MEMORY\r\n"
    return b"INSERTED 1\r\n"


def reserve(store, node):
    wrong = store.wrong_value(GARBAGE)
    elements = store.read(node, TUBE, store.view(node)).value
    if wrong is not None or not elements:
        return wrong

    store.apply({TUBE: without(elements[0])})
    return elements[0]
