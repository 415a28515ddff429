"""Generates load with confluent-kafka (librdkafka). It is the equivalent of java/ClusterLoad.java.

    cluster_load.py BOOTSTRAP NAME PARTITIONS RATE

A line on stdin stops the producers. Closing stdin stops the consumer.
"""

import os
import random
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

MAX_WAITING = 2000
MAX_TRANSACTION = 20
ABORTED = 0.15
LARGE_EVERY = 101
SMALL, LARGE = bytes(200), bytes(200_000)
COMMIT_EVERY_S = 0.5
TIMEOUT_S = 30

bootstrap, name, partitions, rate = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
written, read = threading.Event(), threading.Event()
lock = threading.Lock()

COMMON = {
    "bootstrap.servers": bootstrap,
    "client.id": name,
    "socket.timeout.ms": 2000,
    "socket.connection.setup.timeout.ms": 1000,
    "reconnect.backoff.max.ms": 1000,
    # See test/robustness/crash/python/copier.py.
    "metadata.recovery.strategy": "none",
    "log_level": 2,
}
# See client-security.ts.
if "LOAD_CA_FILE" in os.environ:
    COMMON |= {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": os.environ["LOAD_CA_FILE"],
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "admin",
        "sasl.password": os.environ["LOAD_PASSWORD"],
    }


def report(kind, *words):
    line = " ".join(str(word) for word in (kind, int(time.time() * 1000), *words)).replace("\n", " ")
    with lock:
        print(line, flush=True)


def value(number):
    return LARGE if number % LARGE_EVERY == 0 else SMALL


def idempotent():
    config = {"enable.idempotence": True, "message.timeout.ms": 120000, "linger.ms": 5}
    # Logs epoch bumps. After a bump, unacknowledged records are resent as new and may be duplicated.
    return Producer({**COMMON, **config, "debug": "eos", "log_level": 7})


def write():
    waiting = threading.Semaphore(MAX_WAITING)
    producer = idempotent()
    writer = f"{name}.0"
    life = mine = 0

    def stored(error, message):
        waiting.release()
        key = message.key().decode()
        if error is not None:
            report("F", key, error)
        else:
            offset = "-" if message.offset() is None else message.offset()
            report("A", f"{message.topic()}-{message.partition()}", offset, key)

    begin = time.monotonic()
    number = 0
    while not written.is_set():
        while begin + number / rate > time.monotonic():
            producer.poll(max(0.01, 1 / rate))
        while not waiting.acquire(blocking=False):
            producer.poll(0.1)
        try:
            producer.produce("plain", value(mine), f"{writer}/{mine}", mine % partitions, on_delivery=stored)
        except KafkaException as error:
            # Replace a producer that failed fatally. The new one reports under a new name.
            report("E", writer, error)
            waiting.release()
            producer.flush(TIMEOUT_S)
            producer = idempotent()
            life += 1
            writer, mine = f"{name}.{life}", -1
        number += 1
        mine += 1
    producer.flush()


def transactional():
    config = {"transactional.id": f"tx-{name}", "transaction.timeout.ms": 30000, "linger.ms": 5}
    producer = Producer({**COMMON, **config})
    retry_on_timeout(producer.init_transactions)
    return producer


def retry_on_timeout(call):
    """Retries a transactional call after a timeout. This is required, because the operation continues."""
    while True:
        try:
            return call(TIMEOUT_S)
        except KafkaException as error:
            print(f"{call.__name__}: {error}", file=sys.stderr, flush=True)
            failure = error.args[0]
            if failure.fatal() or failure.txn_requires_abort() or not failure.retriable():
                raise


def write_in_transactions():
    chance = random.Random(name)
    writer = f"tx-{name}"
    producer = transactional()
    in_flight = 0

    def stored(error, message):
        nonlocal in_flight
        in_flight -= 1
        if error is None:
            offset = "-" if message.offset() is None else message.offset()
            report("A", f"{message.topic()}-{message.partition()}", offset, message.key().decode())

    begin = time.monotonic()
    number = 0
    while not written.is_set():
        first, end = number, number + 1 + chance.randrange(MAX_TRANSACTION)
        time.sleep(max(0, begin + end / rate - time.monotonic()))
        committing = False
        try:
            producer.begin_transaction()
            for number in range(first, end):
                in_flight += 1
                producer.produce("moved", value(number), f"{writer}/{number}", number % partitions, on_delivery=stored)
            committing = chance.random() >= ABORTED
            # Wait for deliveries first. An abort that overtakes AddPartitionsToTxn after a coordinator change
            # fails fatally with INVALID_TXN_STATE. Avoid flush(), which busy-polls and starves the other
            # processes.
            while in_flight > 0:
                producer.poll(0.1)
            retry_on_timeout(producer.commit_transaction if committing else producer.abort_transaction)
            report("T" if committing else "X", writer, first, end - 1)
        except KafkaException as error:
            report("E", writer, error)
            try:
                in_flight = 0
                if error.args[0].fatal():
                    raise
                retry_on_timeout(producer.abort_transaction)
                report("X", writer, first, end - 1)
            except KafkaException as fatal:
                # The outcome of an in-flight commit is unknown.
                producer = transactional()
                report(*(("U", writer, first, end - 1, fatal) if committing else ("X", writer, first, end - 1)))
        number = end


def consume():
    consumer = Consumer(
        {
            **COMMON,
            "group.id": name,
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe(["plain", "moved"])
    done = {}
    committed = time.monotonic()
    while not read.is_set():
        for message in consumer.consume(num_messages=500, timeout=0.1):
            if message.error() is not None:
                report("E", name, message.error())
                continue
            topic_partition = (message.topic(), message.partition())
            report("R", name, f"{topic_partition[0]}-{topic_partition[1]}", message.offset(), message.key().decode())
            done[topic_partition] = message.offset() + 1
        if not done or time.monotonic() - committed < COMMIT_EVERY_S:
            continue
        try:
            offsets = [TopicPartition(topic, partition, offset) for (topic, partition), offset in done.items()]
            for one in consumer.commit(offsets=offsets, asynchronous=False):
                if one.error is not None:
                    raise KafkaException(one.error)
                report("C", name, f"{one.topic}-{one.partition}", one.offset)
        except KafkaException as error:
            report("E", name, error)
        # Also after a failure, because a reassigned partition may restart from an earlier offset.
        done = {}
        committed = time.monotonic()
    consumer.close()


def main():
    writers = [threading.Thread(target=write), threading.Thread(target=write_in_transactions)]
    reader = threading.Thread(target=consume)
    for thread in (*writers, reader):
        thread.start()
    more = sys.stdin.readline() != ""
    written.set()
    for thread in writers:
        thread.join()
    if more:
        print("WRITTEN", flush=True)
        sys.stdin.readline()
    read.set()
    reader.join()


main()
