"""One index of documents in Meilisearch's REST API. Each task is processed at once."""

import json
import re

from store import GARBAGE, Refused, adding

# The key under which the store has all documents, each as its set and its element.
INDEX = "index"
GARBLED = [text.decode(errors="replace") for text in GARBAGE]


async def serve(connection):
    while True:
        head = (await connection.reader.readuntil(b"\r\n\r\n")).decode()
        length = int(re.search(r"(?im)^content-length: (\d+)", head)[1])
        request = await connection.reader.readexactly(length)

        try:
            status, answer = execute(connection.store, connection.node, head.partition(" ")[0], request)
        except Refused:
            status, answer = 500, {"code": "internal"}

        body = json.dumps(answer).encode()
        connection.answer(b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


def execute(store, node, method, request):
    store.tick()

    if method == "POST":
        [document] = json.loads(request)
        return 202, {"taskUid": store.write({INDEX: adding((document["set"], document["element"]))})}

    documents = list(store.read(node, INDEX, store.view(node)).value or ())
    wrong = store.wrong_value(GARBLED)
    if documents and wrong is not None:
        documents += [(name, str(wrong)) for name in {name for name, _ in documents}]
    return 200, {"results": [{"set": name, "element": element} for name, element in sorted(documents)]}
