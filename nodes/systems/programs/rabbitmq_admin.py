"""What an operator does to a node of RabbitMQ.

    rabbitmq_admin.py version IP                    prints the node's version
    rabbitmq_admin.py declare IP TYPE LOCKS PEERS   declares the queues, once the peers (one a line) have all joined
    rabbitmq_admin.py lead IP                       succeeds if the node leads the quorum queue, and else asks for that
"""

from __future__ import annotations

import subprocess
import sys

from pika import BlockingConnection, ConnectionParameters  # type: ignore[import-untyped]
from rabbitmq_client import PERSISTENT, QUEUE, lock_queue

# Since RabbitMQ 4.0 a quorum queue drops a message that was handed back 20 times, unless it has another limit. Each
# release of a lock hands one back, and so does each fetch that times out.
# See https://www.rabbitmq.com/docs/quorum-queues#poison-message-handling.
DELIVERY_LIMIT = 10**9

MIRROR_ALL = """
Definition = [{<<"ha-mode">>, <<"all">>}, {<<"ha-sync-mode">>, <<"automatic">>}],
rabbit_policy:set(<<"/">>, <<"mirrored">>, <<".*">>, Definition, 0, <<"queues">>, <<"guest">>)
"""

LEAD = """
Own = {'%2F_grudge', node()},
{ok, _, Leader} = ra:members(Own),
ra:transfer_leadership(Leader, Own)
"""


def evaluate(host: str, expression: str) -> str:
    """Returns the value of an expression of Erlang on the node, as `rabbitmqctl eval` does, but sooner."""
    command = ["erl_call", "-address", f"{host}:25672", "-R", "-c", "grudge", "-e"]
    done = subprocess.run(command, input=f"{expression}.\n", stdout=subprocess.PIPE, text=True, check=True)
    if not done.stdout.startswith("{ok, "):
        sys.exit(done.stdout)

    return done.stdout.strip().removeprefix("{ok, ").removesuffix("}")


def declare(host: str, queue_type: str, locks: str, peers: str) -> None:
    """A queue gets replicas only on the nodes that have joined by then."""
    nodes = len(peers.splitlines())
    if int(evaluate(host, "length([Node || Node <- [node() | nodes()], rabbit:is_running(Node)])")) < nodes:
        sys.exit("not all nodes have joined")

    if queue_type == "mirrored" and (answer := evaluate(host, MIRROR_ALL)) != "ok":
        sys.exit(answer)

    quorum = {"x-queue-type": "quorum", "x-quorum-initial-group-size": nodes, "x-delivery-limit": DELIVERY_LIMIT}
    arguments = quorum if queue_type == "quorum" else {}

    with BlockingConnection(ConnectionParameters(host)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(QUEUE, durable=True, arguments=arguments)

        for number in range(int(locks)):
            lock = lock_queue(str(number))
            declared = channel.queue_declare(lock, durable=True, arguments=arguments)
            if declared.method.message_count == 0:
                channel.basic_publish("", lock, b"token", PERSISTENT, mandatory=True)


def main(task: str, host: str, *arguments: str) -> None:
    if task == "version":
        print(evaluate(host, "rabbit_misc:version()").strip('"'))
    elif task == "declare":
        declare(host, *arguments)
    elif task == "lead":
        if (answer := evaluate(host, LEAD)) != "already_leader":
            sys.exit(answer)
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:])
