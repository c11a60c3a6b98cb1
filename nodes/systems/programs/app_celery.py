"""Mails through Celery. The argument is `web` or `worker`."""

import sys

import redis
from app_web import serve
from celery import Celery  # type: ignore[import-not-found]

db = redis.Redis(host="redis", socket_timeout=2)
app = Celery("mails", broker="redis://redis")
app.conf.update(
    task_acks_late=True,
    broker_connection_retry_on_startup=True,
    broker_connection_max_retries=None,
    broker_transport_options={"visibility_timeout": 5},
)


def send(number: int) -> None:
    db.sadd("sent", number)


task = app.task(send, name="send", autoretry_for=(redis.RedisError,), max_retries=None, default_retry_delay=1)


def mail(number: int) -> None:
    task.delay(number)


def sent(_: int) -> object:
    pipeline = db.pipeline()
    pipeline.llen("celery")
    pipeline.hlen("unacked")
    pipeline.smembers("sent")
    waiting, taken, numbers = pipeline.execute()
    return {"pending": waiting + taken, "sent": [int(number) for number in numbers]}


if sys.argv[1] == "worker":
    app.worker_main(["worker", "--concurrency=1", "--loglevel=info"])
else:
    serve(mail=mail, sent=sent)
