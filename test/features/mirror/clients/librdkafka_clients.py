"""Runs a producer and a consumer of librdkafka: `librdkafka_clients.py BOOTSTRAP INPUT_TOPIC`.

See running-clients.ts for the output.
"""
import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

BOOTSTRAP, INPUT = sys.argv[1:]


def report(name, event, detail):
    os.write(1, f"{name} {event} {detail}\n".encode())


def produce(name):
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True})
    for n in itertools.count():
        errors = []
        producer.produce(name, str(n), on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if errors[0] is not None:
            raise KafkaException(errors[0])
        report(name, "ok", n)
        time.sleep(0.1)


def consume(name):
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": name, "auto.offset.reset": "earliest"})
    consumer.subscribe([INPUT])
    while True:
        message = consumer.poll()
        if message.error() is None:
            report(name, "ok", f"{message.partition()}:{message.offset()}")
        else:
            report(name, "failed" if message.error().fatal() else "error", message.error())


def run(work, name):
    try:
        work(name)
    except Exception as error:
        report(name, "failed", error)


for role in [(produce, "librdkafka-producer"), (consume, "librdkafka-consumer")]:
    threading.Thread(target=run, args=role, daemon=True).start()
sys.stdin.read()
os._exit(0)
