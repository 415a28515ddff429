"""Produces the values 0, 1, 2... with librdkafka until stdin closes. Prints each acknowledged value or error."""
import select
import sys

from confluent_kafka import Producer

bootstrap, topic, partitions = sys.argv[1:]
producer = Producer({
    "bootstrap.servers": bootstrap,
    "enable.idempotence": True,
    "reconnect.backoff.max.ms": 200,
    "retry.backoff.max.ms": 200,
})


def report(error, message):
    print(error or message.value().decode(), flush=True)


count = 0
while not select.select([sys.stdin], [], [], 0.005)[0]:
    producer.produce(topic, str(count), partition=count % int(partitions), on_delivery=report)
    producer.poll(0)
    count += 1
sys.exit(1 if producer.flush(120) else 0)
