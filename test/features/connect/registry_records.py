"""Writes and reads schema registry records with Confluent's Python client, as "FORMAT BASE64" lines.

    registry_records.py URL write            prints one record in each format
    registry_records.py URL read < records   prints the decoded records as JSON
"""
import base64
import datetime
import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

AT = datetime.datetime(2026, 12, 20, 9, tzinfo=datetime.timezone.utc)
RECORD = {"page": "/책", "n": 7, "tags": ["a"]}
AVRO = {
    "type": "record",
    "name": "shop.Click",
    "fields": [
        {"name": "page", "type": "string"},
        {"name": "n", "type": ["null", "long"], "default": None},
        {"name": "tags", "type": {"type": "array", "items": "string"}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ],
}
JSON_SCHEMA = {"title": "Click", "type": "object", "properties": {"page": {"type": "string"}, "n": {"type": "integer"}}}

url, what = sys.argv[1:]
client = SchemaRegistryClient({"url": url})


def context(name):
    return SerializationContext(f"python-{name}", MessageField.VALUE)


if what == "write":
    records = {
        "avro": (AvroSerializer(client, json.dumps(AVRO)), {**RECORD, "at": AT}),
        "json-schema": (JSONSerializer(json.dumps(JSON_SCHEMA), client), RECORD),
    }
    for name, (serializer, record) in records.items():
        print(name, base64.b64encode(serializer(record, context(name))).decode())
else:
    readers = {"avro": AvroDeserializer(client), "json-schema": JSONDeserializer(None, schema_registry_client=client)}
    for line in sys.stdin:
        name, record = line.split()
        print(json.dumps(readers[name](base64.b64decode(record), context(name)), default=lambda time: time.isoformat()))
