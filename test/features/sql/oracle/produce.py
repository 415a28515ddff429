"""Produces the writes of generated-orders.ts with Confluent's client and serializers, which share no code with ours.

Reads {brokers, registry, topic, writes} from stdin, and prints the offsets of each write's records.
"""
import functools
import json
import os
import sys
from datetime import date, datetime
from decimal import Decimal

from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format

job = json.load(sys.stdin)
topic = job["topic"]
registry = SchemaRegistryClient({"url": job["registry"]})
context = SerializationContext(topic, MessageField.VALUE)


def list_fields(version):
    """Returns the Avro, Protobuf and JSON Schema type of each field. A removed field keeps its number."""
    address = [{"name": "city", "type": "string"}, {"name": "floor", "type": "int"}]
    digits = 'params {key: "precision" value: "24"} params {key: "scale" value: "4"}'
    fields = {
        "id": ("long", "type: TYPE_INT64", {"type": "integer"}),
        "customer": ("string", "type: TYPE_STRING", {"type": "string"}),
        "status": (
            {"type": "enum", "name": "Status", "symbols": ["NEW", "PAID", "SENT"]},
            'type: TYPE_ENUM type_name: ".Status"',
            {"enum": ["NEW", "PAID", "SENT"]},
        ),
        "quantity": (*(("int", "type: TYPE_INT32") if version < 3 else ("long", "type: TYPE_INT64")), {"type": "integer"}),
        "large": (["null", "long"], "type: TYPE_SINT64 proto3_optional: true", {"type": ["null", "integer"]}),
        "price": (
            {"type": "bytes", "logicalType": "decimal", "precision": 24, "scale": 4},
            'type_name: ".confluent.type.Decimal" options {[confluent.field_meta] {%s}}' % digits,
            {"type": "number"},
        ),
        "ratio": ("double", "type: TYPE_DOUBLE", {"type": "number"}),
        "is_gift": ("boolean", "type: TYPE_BOOL", {"type": "boolean"}),
        "ordered_at": (
            {"type": "long", "logicalType": "timestamp-micros"},
            'type_name: ".google.protobuf.Timestamp"',
            {"type": "string", "format": "date-time"},
        ),
        "due": ({"type": "int", "logicalType": "date"}, 'type_name: ".google.type.Date"', {"type": "string", "format": "date"}),
        "note": (["null", "string"], "type: TYPE_STRING proto3_optional: true", {"type": ["null", "string"]}),
        "tags": (
            {"type": "array", "items": "string"},
            "type: TYPE_STRING label: LABEL_REPEATED",
            {"type": "array", "items": {"type": "string"}},
        ),
        "address": (
            ["null", {"type": "record", "name": "Address", "fields": address}],
            'type_name: ".Address"',
            {"type": ["null", "object"], "properties": {"city": {"type": "string"}, "floor": {"type": "integer"}}},
        ),
        "legacy": version < 3 and (["null", "int"], "type: TYPE_INT32 proto3_optional: true", {"type": ["null", "integer"]}),
        "coupon": version > 1 and (["null", "string"], "type: TYPE_STRING proto3_optional: true", {"type": ["null", "string"]}),
    }
    return [(number, name, *types) for number, (name, types) in enumerate(fields.items(), 1) if types]


def to_json(order):
    def to_text(name, value):
        return value if value and name in ("large", "price") else json.dumps(value, ensure_ascii=order["is_gift"])

    return ("{%s}" % ",".join(f'"{name}":{to_text(name, value)}' for name, value in order.items())).encode()


def to_native(order):
    return order | {
        "large": order["large"] and int(order["large"]),
        "price": Decimal(order["price"]),
        "ordered_at": datetime.fromisoformat(order["ordered_at"]),
        "due": date.fromisoformat(order["due"]),
    }


def json_schema_encoder(version):
    """Confluent's serializer would round the decimals, so this adds the schema id itself."""
    schema = {"type": "object", "properties": {name: type for _, name, _, _, type in list_fields(version)}}
    registry.set_compatibility(f"{topic}-value", "NONE")
    schema_id = registry.register_schema(f"{topic}-value", Schema(json.dumps(schema), "JSON"))
    return lambda order: schema_id.to_bytes(5, "big") + to_json(order)


def avro_encoder(version):
    fields = [
        {"name": name, "type": type} | ({"default": None} if isinstance(type, list) else {})
        for _, name, type, _, _ in list_fields(version)
    ]
    serialize = AvroSerializer(registry, json.dumps({"type": "record", "name": "Order", "fields": fields}))
    return lambda order: serialize(to_native(order), context)


def protobuf_class(version):
    file = text_format.Parse(
        """name: "order.proto" syntax: "proto3"
        enum_type {name: "Status" value {name: "NEW" number: 0} value {name: "PAID" number: 1} value {name: "SENT" number: 2}}
        message_type {
          name: "Address"
          field {name: "city" number: 1 type: TYPE_STRING}
          field {name: "floor" number: 2 type: TYPE_INT32}
        }""",
        descriptor_pb2.FileDescriptorProto(),
    )
    message = file.message_type.add(name="Order")
    for number, name, _, type, _ in list_fields(version):
        field = text_format.Merge(type, message.field.add(name=name, number=number, type="TYPE_MESSAGE"))
        if field.proto3_optional:
            field.oneof_index = len(message.oneof_decl)
            message.oneof_decl.add(name=f"_{name}")
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(descriptor_pb2.DESCRIPTOR.serialized_pb)
    for symbol in ("confluent.Meta", "confluent.type.Decimal", "google.protobuf.Timestamp", "google.type.Date"):
        imported = descriptor_pool.Default().FindFileContainingSymbol(symbol)
        file.dependency.append(pool.AddSerializedFile(imported.serialized_pb).name)
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))


def protobuf_encoder(version):
    Order = protobuf_class(version)
    serialize = ProtobufSerializer(Order, registry)

    def encode(order):
        fields = to_native(order)
        due = fields["due"]
        fields["due"] = {"year": due.year, "month": due.month, "day": due.day}
        fields["price"] = {"value": int(fields["price"].scaleb(4)).to_bytes(11, "big", signed=True), "scale": 4}
        return serialize(Order(**fields), context)

    return encode


@functools.cache
def get_encoder(version):
    encoders = {"avro": avro_encoder, "protobuf": protobuf_encoder, "json_schema": json_schema_encoder}
    return to_json if topic == "orders_json" else encoders[topic.removeprefix("orders_")](version)


@functools.cache
def get_producer(compression, is_transactional):
    config = {"bootstrap.servers": job["brokers"], "compression.type": compression, "enable.idempotence": True}
    if is_transactional:
        config |= {"transactional.id": f"{topic}-{compression}", "transaction.timeout.ms": 900_000}
    producer = Producer(config)
    producer.list_topics(topic)
    if is_transactional:
        producer.init_transactions()
    return producer


def produce(transaction, compression, version, records):
    producer = get_producer(compression, transaction != "none")
    offsets = [None] * len(records)

    def on_delivery(at, error, message):
        assert error is None, error
        offsets[at] = message.offset()

    if transaction != "none":
        producer.begin_transaction()
    for at, record in enumerate(records):
        producer.produce(
            topic,
            record["value"] and get_encoder(version)(record["value"]),
            record["key"],
            record["partition"],
            timestamp=record["timeMs"],
            headers=record["headers"],
            on_delivery=functools.partial(on_delivery, at),
        )
    producer.flush()
    if transaction == "committed":
        producer.commit_transaction()
    if transaction == "aborted":
        producer.abort_transaction()
    return offsets


print(json.dumps([produce(**write) for write in job["writes"]]), flush=True)
# Exit without closing the producers, so that an open transaction stays open.
os._exit(0)
