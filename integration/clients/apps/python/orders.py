"""Runs Celery tasks: a chord that sums parallel results, a retried task and a delayed task."""

import sys

from celery import Celery, chord
from celery.contrib.testing.worker import start_worker

app = Celery("orders", broker=sys.argv[1], backend=sys.argv[1])
app.conf.task_default_queue = "apps:orders"
attempts = []


@app.task
def price(quantity, unit_price):
    return quantity * unit_price


@app.task
def bill(prices):
    return sum(prices)


@app.task(bind=True, max_retries=3)
def pay(task, amount):
    attempts.append(amount)
    if len(attempts) < 3:
        raise task.retry(countdown=0.05)
    return amount


with start_worker(app, pool="threads", concurrency=4, perform_ping_check=False, shutdown_timeout=10):
    total = chord([price.s(quantity, 5) for quantity in range(1, 11)])(bill.s())
    later = price.apply_async((2, 21), countdown=0.5)
    assert total.get(timeout=20) == 275
    assert pay.delay(275).get(timeout=20) == 275
    assert attempts == [275] * 3, attempts
    assert later.get(timeout=20) == 42
