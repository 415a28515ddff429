"""The kafka-python agent: `python kafka_python_agent.py HOST:PORT SECURITY`.

../agent/agent-messages.ts defines its protocol. It produces and consumes, but does not create topics.
"""

import json
import sys

import kafka
from kafka import KafkaConsumer, KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider

from agent_loop import emit, serve

REQUEST_SECONDS = 30


class Token(AbstractTokenProvider):
    def __init__(self, value):
        super().__init__()
        self.value = value

    def token(self):
        return self.value


def secured(ca, sasl=None, cert=None, key=None):
    """Converts the SECURITY argument to kafka-python configs."""
    config = {"security_protocol": "SSL" if sasl is None else "SASL_SSL", "ssl_cafile": ca}
    if cert is not None:
        config |= {"ssl_certfile": cert, "ssl_keyfile": key}
    if sasl is not None:
        config["sasl_mechanism"] = sasl["mechanism"]
        if "token" in sasl:
            config["sasl_oauth_token_provider"] = Token(sasl["token"])
        else:
            config |= {"sasl_plain_username": sasl["username"], "sasl_plain_password": sasl["password"]}
    return config


BASE = {"bootstrap_servers": sys.argv[1].split(","), **secured(**json.loads(sys.argv[2]))}


class Member:
    """The one consumer of this process."""

    def __init__(self, topic, group, _commits, session_timeout_ms, _start_at):
        self.consumer = KafkaConsumer(
            topic,
            group_id=group,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            session_timeout_ms=session_timeout_ms,
            heartbeat_interval_ms=500,
            **BASE,
        )
        # Fetch the topic's metadata first. Otherwise kafka-python 3.0 may join with an empty assignment and
        # rejoin. If a poll times out between that JoinGroup and its SyncGroup, it ignores the response and
        # hangs.
        self.consumer.partitions_for_topic(topic)

    def poll(self):
        for records in self.consumer.poll(timeout_ms=100).values():
            for record in records:
                emit({
                    "event": "record",
                    "partition": record.partition,
                    "offset": record.offset,
                    "timestamp": record.timestamp,
                    "key": record.key.decode(),
                    "value": record.value.decode(),
                    "headers": {name: value.decode() for name, value in record.headers},
                })

    def leave(self):
        self.consumer.close()


def produce(topic, codec, file, **rows):
    producer = KafkaProducer(acks="all", compression_type=None if codec == "none" else codec, **BASE)
    with open(file, encoding="utf-8") as lines:
        wanted = [json.loads(line) for index, line in enumerate(lines) if rows["from"] <= index < rows["to"]]
    sent = [
        producer.send(
            topic,
            key=row["key"].encode(),
            value=row["value"].encode(),
            headers=[(name, value.encode()) for name, value in row["headers"].items()],
            timestamp_ms=row["timestamp"],
        )
        for row in wanted
    ]
    for acknowledged in sent:
        acknowledged.get(timeout=REQUEST_SECONDS)
    producer.close()


if __name__ == "__main__":
    serve(kafka.__version__, Member, {"produce": produce})
