"""Resumes partition 0 at OFFSET of leader EPOCH, and prints librdkafka's first error or record."""
import sys

from confluent_kafka import Consumer, TopicPartition

bootstrap, topic, offset, epoch = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "resumed", "auto.offset.reset": "error"})
consumer.assign([TopicPartition(topic, 0, int(offset), leader_epoch=int(epoch))])
message = consumer.poll(120)
if message is None:
    print("nothing")
else:
    print(message.error() or f"record at offset {message.offset()}")
consumer.close()
