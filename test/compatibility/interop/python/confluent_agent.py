"""The confluent-kafka (librdkafka) agent: `python confluent_agent.py HOST:PORT [SECURITY]`.

../agent/agent-messages.ts defines its protocol.
"""

import json
import sys
import time

import confluent_kafka
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

from agent_loop import emit, serve

REQUEST_SECONDS = 30


def secured(ca, sasl=None, cert=None, key=None):
    """Converts the SECURITY argument to librdkafka configs."""
    config = {"security.protocol": "SSL" if sasl is None else "SASL_SSL", "ssl.ca.location": ca}
    if cert is not None:
        config |= {"ssl.certificate.location": cert, "ssl.key.location": key}
    if sasl is not None:
        config["sasl.mechanism"] = sasl["mechanism"]
        if "token" in sasl:
            config["oauth_cb"] = lambda _: (sasl["token"], time.time() + 3600)
        else:
            config |= {"sasl.username": sasl["username"], "sasl.password": sasl["password"]}
    return config


BASE = {"bootstrap.servers": sys.argv[1], "log_level": 3}
if len(sys.argv) > 2:
    BASE |= secured(**json.loads(sys.argv[2]))

admin = AdminClient(BASE)


class Member:
    """The one consumer of this process."""

    def __init__(self, topic, group, commits, session_timeout_ms, start_at):
        self.topic = topic
        self.commits = commits
        self.start_at = start_at
        self.assigned = set()
        self.consumer = Consumer({
            **BASE,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": session_timeout_ms,
            "heartbeat.interval.ms": 500,
            "topic.metadata.refresh.interval.ms": 1000,
        })
        self.consumer.subscribe([topic], on_assign=self.on_assign, on_revoke=self.on_revoke, on_lost=self.on_revoke)

    def on_assign(self, consumer, partitions):
        if self.start_at is not None:
            for partition in partitions:
                partition.offset = self.start_at.get(str(partition.partition), confluent_kafka.OFFSET_END)
            consumer.assign(partitions)
        self.assigned |= {partition.partition for partition in partitions}
        emit({"event": "assigned", "partitions": sorted(self.assigned)})

    def on_revoke(self, _consumer, partitions):
        self.assigned -= {partition.partition for partition in partitions}
        emit({"event": "assigned", "partitions": sorted(self.assigned)})

    def poll(self):
        for message in self.consumer.consume(500, 0.1):
            if message.error() is not None:
                emit({"event": "failed", "error": str(message.error())})
                continue
            emit({
                "event": "record",
                "partition": message.partition(),
                "offset": message.offset(),
                "timestamp": message.timestamp()[1],
                "key": message.key().decode(),
                "value": message.value().decode(),
                "headers": {name: value.decode() for name, value in message.headers() or []},
            })

    def leave(self):
        if self.commits:
            self.consumer.commit(asynchronous=False)
        self.consumer.close()


def create_topic(topic, partitions):
    admin.create_topics([NewTopic(topic, partitions)])[topic].result(REQUEST_SECONDS)


def partition_count(topic):
    return len(admin.list_topics(topic, timeout=REQUEST_SECONDS).topics[topic].partitions)


def add_partitions(topic, total):
    admin.create_partitions([NewPartitions(topic, total)])[topic].result(REQUEST_SECONDS)


def produce(topic, codec, file, **rows):
    failures = []
    producer = Producer({
        **BASE, "acks": "all", "compression.type": codec, "linger.ms": 5, "enable.idempotence": True,
    })

    def acknowledged(error, _message):
        if error is not None:
            failures.append(str(error))

    with open(file, encoding="utf-8") as lines:
        for index, line in enumerate(lines):
            if index < rows["from"]:
                continue
            if index >= rows["to"]:
                break
            row = json.loads(line)
            producer.produce(
                topic, row["value"], row["key"],
                headers=row["headers"], timestamp=row["timestamp"], on_delivery=acknowledged,
            )
            producer.poll(0)
    left = producer.flush(REQUEST_SECONDS)
    if left or failures:
        raise RuntimeError(f"{left} not acknowledged, {len(failures)} failed: {failures[:3]}")


def offsets_for_time(topic, timestamp):
    lookup_consumer = Consumer({**BASE, "group.id": f"{topic}-offsets"})
    requested = [TopicPartition(topic, partition, timestamp) for partition in range(partition_count(topic))]
    found = lookup_consumer.offsets_for_times(requested, timeout=REQUEST_SECONDS)
    lookup_consumer.close()
    return {partition.partition: partition.offset for partition in found}


def committed(group, topic):
    partitions = [TopicPartition(topic, partition) for partition in range(partition_count(topic))]
    requested = [ConsumerGroupTopicPartitions(group, partitions)]
    found = admin.list_consumer_group_offsets(requested)[group].result(REQUEST_SECONDS)
    return {partition.partition: partition.offset for partition in found.topic_partitions}


if __name__ == "__main__":
    serve(
        f"{confluent_kafka.__version__} (librdkafka {confluent_kafka.libversion()[0]})",
        Member,
        {
            "createTopic": create_topic,
            "partitionCount": partition_count,
            "addPartitions": add_partitions,
            "produce": produce,
            "offsetsForTime": offsets_for_time,
            "committed": committed,
        },
    )
