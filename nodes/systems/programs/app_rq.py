"""Mails through RQ. The arguments are `web`, or `worker` and the names of its queues with commas."""

import sys

import redis
from app_web import serve
from rq import Queue, Retry, SimpleWorker  # type: ignore[import-not-found]

db = redis.Redis(host="redis", socket_timeout=2)
queue = Queue("mails", connection=db)


def send(number: int) -> None:
    db.sadd("sent", number)


def mail(number: int) -> None:
    queue.enqueue("app_rq.send", number, job_id=str(number), retry=Retry(max=100))


def sent(_: int) -> object:
    pending = queue.count

    # RQ takes minutes to retry a job that was interrupted. One that it has in any of its lists is not lost.
    lists = [queue.intermediate_queue, queue.started_job_registry, queue.failed_job_registry]
    known = [job for jobs in lists for job in jobs.get_job_ids()]
    return {"pending": pending, "sent": [int(number) for number in [*known, *db.sscan_iter("sent")]]}


if __name__ == "__main__":
    if sys.argv[1] == "worker":
        SimpleWorker(sys.argv[2].split(","), connection=redis.Redis(host="redis")).work()
    else:
        serve(mail=mail, sent=sent)
