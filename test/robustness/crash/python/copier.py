"""A transactional copier on confluent-kafka (librdkafka). It is the equivalent of java/Copier.java.

    copier.py BOOTSTRAP GROUP FROM TO SEED

Prints "COPIED n" after each commit. When stdin closes, it prints statistics and exits.
"""

import random
import sys
import threading
import uuid

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

ABORTED = 0.1
TIMEOUT_S = 30
# Keep the known brokers while all of them are down. Otherwise librdkafka 2.16 discards them, and
# send_offsets_to_transaction waits forever for the group coordinator, with any broker implementation
# (librdkafka issue 5511).
KEEP_BROKERS = {"metadata.recovery.strategy": "none", "log_level": 2}
stopped = threading.Event()


class Copier:
    def __init__(self, bootstrap, group, source, target, seed):
        self.bootstrap = bootstrap
        self.target = target
        self.random = random.Random(seed)
        self.transactions = self.aborted = self.failed = self.producers = 0
        self.consumer = Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": group,
                "isolation.level": "read_committed",
                "enable.auto.commit": False,
                "enable.auto.offset.store": False,
                "auto.offset.reset": "earliest",
                "partition.assignment.strategy": "range",
                **KEEP_BROKERS,
            }
        )
        self.consumer.subscribe([source])
        self.new_producer()

    def new_producer(self):
        """Uses a new transactional id, so only the group metadata fences the previous producer."""
        self.producer = Producer(
            {
                "bootstrap.servers": self.bootstrap,
                "transactional.id": f"copier-{uuid.uuid4()}",
                "transaction.timeout.ms": 30000,
                **KEEP_BROKERS,
            }
        )
        self.producers += 1
        retry_on_timeout(self.producer.init_transactions)

    def step(self):
        messages = self.consumer.consume(num_messages=self.random.randint(1, 500), timeout=0.2)
        records = [message for message in messages if message.error() is None]
        if not records:
            return
        try:
            if self.copy(records):
                self.transactions += 1
                print(f"COPIED {len(records)}", flush=True)
                return
        except KafkaException as error:
            self.failed += 1
            print(f"transaction failed: {error}", file=sys.stderr, flush=True)
            self.recover(error.args[0])
        self.rewind()

    def copy(self, records):
        """Returns True if the transaction was committed, and False if it was randomly aborted."""
        self.producer.begin_transaction()
        offsets = {}
        for record in records:
            value = f"{record.value().decode()} librdkafka {self.transactions}"
            self.producer.produce(self.target, value, record.key(), record.partition())
            offsets[record.partition()] = TopicPartition(record.topic(), record.partition(), record.offset() + 1)
        abort = self.random.random() < ABORTED
        if not abort or self.random.random() < 0.5:
            metadata = self.consumer.consumer_group_metadata()
            retry_on_timeout(self.producer.send_offsets_to_transaction, list(offsets.values()), metadata)
        if abort:
            self.aborted += 1
            if self.random.random() < 0.5:
                self.producer.flush()
            retry_on_timeout(self.producer.abort_transaction)
            return False
        retry_on_timeout(self.producer.commit_transaction)
        return True

    def recover(self, error):
        """Aborts the transaction after an abortable error. Replaces the producer after a fatal error."""
        if error.fatal():
            self.new_producer()
            return
        try:
            retry_on_timeout(self.producer.abort_transaction)
        except KafkaException:
            self.new_producer()

    def rewind(self):
        """Seeks to the committed offsets, which reflect the outcome of any ambiguous commit."""
        while not stopped.is_set():
            try:
                for partition in self.consumer.committed(self.consumer.assignment(), timeout=TIMEOUT_S):
                    if partition.error is not None:
                        raise KafkaException(partition.error)
                    if partition.offset < 0:
                        partition.offset = OFFSET_BEGINNING
                    self.consumer.seek(partition)
                return
            except KafkaException as error:
                # The broker is unavailable, a transaction is still open, or the partition was reassigned.
                print(f"rewind: {error}", file=sys.stderr, flush=True)
                stopped.wait(0.1)


def retry_on_timeout(call, *arguments):
    """Retries a transactional call after a timeout. This is required, because the operation continues."""
    while True:
        try:
            return call(*arguments, TIMEOUT_S)
        except KafkaException as error:
            print(f"{call.__name__}: {error}", file=sys.stderr, flush=True)
            # _CONFLICT means that an earlier call never completed. The producer cannot recover from that.
            failure = error.args[0]
            if stopped.is_set() or failure.code() == KafkaError._CONFLICT or not failure.retriable():
                raise


def await_end():
    sys.stdin.read()
    stopped.set()


def main():
    threading.Thread(target=await_end, daemon=True).start()
    copier = Copier(*sys.argv[1:5], int(sys.argv[5]))
    while not stopped.is_set():
        copier.step()
    copier.consumer.close()
    print(
        f"{copier.transactions} committed, {copier.aborted} aborted, {copier.failed} failed, {copier.producers} producers",
        flush=True,
    )


main()
