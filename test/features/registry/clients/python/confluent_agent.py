"""The agent for confluent-kafka. See ../jobs.ts for its input and output."""
import json
import sys
from contextlib import contextmanager

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Metadata,
    MetadataProperties,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    ServerConfig,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.common.schema_registry_client import (
    AssociationCreateOrUpdateRequest,
    ConfigCompatibilityLevel,
)
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

job = json.load(sys.stdin)
registry = SchemaRegistryClient({"url": job["url"]})


@contextmanager
def rejected(status):
    try:
        yield
    except SchemaRegistryError as error:
        assert error.http_status_code == status, error
    else:
        raise AssertionError(f"expected status {status}")


def order_class(fmt, schema):
    pool = descriptor_pool.DescriptorPool()
    for file in (fmt["reference"], schema):
        pool.Add(json_format.ParseDict(file["descriptor"], descriptor_pb2.FileDescriptorProto()))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def serialize(fmt, schema, value, conf=None, headers=None):
    """The serializer registers the schema."""
    context = SerializationContext(fmt["topic"], MessageField.VALUE, headers)
    if fmt["type"] == "PROTOBUF":
        order = order_class(fmt, schema)
        return ProtobufSerializer(order, registry, conf)(json_format.ParseDict(value, order()), context)
    name = fmt["referenceName"]
    registry.register_schema(name, Schema(fmt["reference"]["text"], fmt["type"]))
    order = Schema(schema["text"], fmt["type"], [SchemaReference(name, name, 1)])
    if fmt["type"] == "AVRO":
        return AvroSerializer(registry, order, conf=conf)(value, context)
    return JSONSerializer(order, registry, conf=conf)(value, context)


def deserialize(fmt, data, client=registry, headers=None):
    context = SerializationContext(fmt["topic"], MessageField.VALUE, headers)
    if fmt["type"] == "PROTOBUF":
        deserializer = ProtobufDeserializer(order_class(fmt, fmt["latest"]), None, client)
        return json_format.MessageToDict(deserializer(data, context))
    if fmt["type"] == "AVRO":
        return AvroDeserializer(client)(data, context)
    return JSONDeserializer(None, schema_registry_client=client)(data, context)


def new_client():
    """A new client has empty caches, so each call reaches the registry."""
    return SchemaRegistryClient({"url": job["url"]})


def write():
    producer = Producer({"bootstrap.servers": job["bootstrap"]})
    for fmt in job["formats"]:
        for item in fmt["writes"]:
            producer.produce(fmt["topic"], serialize(fmt, item["schema"], item["value"]), item["key"])
        with rejected(409):
            serialize(fmt, fmt["incompatible"], {})
        # The same value, identified by a GUID in a header and with a schema that is only looked up.
        headers = []
        conf = {"schema.id.serializer": header_schema_id_serializer, "auto.register.schemas": False}
        registry.clear_caches()
        data = serialize(fmt, item["schema"], item["value"], conf, headers)
        assert deserialize(fmt, data, new_client(), headers) == item["value"]
    assert producer.flush(30) == 0
    call_rest_methods()
    return {}


def read():
    consumer = Consumer({"bootstrap.servers": job["bootstrap"], "group.id": "python", "fetch.wait.max.ms": 50})
    formats = {fmt["topic"]: fmt for fmt in job["formats"]}
    consumer.assign([TopicPartition(topic, 0, 0) for topic in formats])
    result = {topic: {} for topic in formats}
    for _ in range(job["count"] * len(formats)):
        message = consumer.poll(30)
        try:
            value = deserialize(formats[message.topic()], message.value())
        except Exception as error:
            value = repr(error)
        result[message.topic()][message.key().decode()] = value
    consumer.close()
    return result


def call_rest_methods():
    # Creating a client is slow, so one client is reused with empty caches.
    def client():
        registry.clear_caches()
        return registry

    subject = "python/rest"
    schema = Schema('"int"', "AVRO", metadata=Metadata(None, MetadataProperties({"owner": "python"}), None))
    registered = client().register_schema_full_response(subject, schema)
    schema_id = registered.schema_id
    assert client().register_schema(subject, schema, True) == schema_id
    assert client().get_schema(schema_id, subject, "resolved", "qualified").schema_str == '"int"'
    assert client().get_schema_by_guid(registered.guid).metadata.to_dict()["properties"] == {"owner": "python"}
    assert sorted(client().get_schema_types()) == ["AVRO", "JSON", "PROTOBUF"]
    assert client().get_subjects_by_schema_id(schema_id) == [subject]
    assert [(item.subject, item.version) for item in client().get_schema_versions(schema_id)] == [(subject, 1)]
    assert client().lookup_schema(subject, schema).version == 1
    assert client().get_subjects(subject_prefix="python/") == [subject]
    assert client().get_latest_version(subject).schema_id == schema_id
    assert client().get_latest_with_metadata(subject, {"owner": "python"}).schema_id == schema_id
    assert client().get_version(subject, 1).guid == registered.guid
    assert client().get_versions(subject) == [1]
    assert len(client().get_referenced_by("shop.Customer", 1, limit=2)) == 2
    assert client().test_compatibility(subject, Schema('"long"', "AVRO"), verbose=True)
    assert not client().test_compatibility_all_versions(subject, Schema('"string"', "AVRO"))
    assert "." in client().get_contexts()

    client().set_compatibility(subject, "full")
    assert client().get_compatibility(subject) == "FULL"
    client().set_config(subject, ServerConfig(compatibility=ConfigCompatibilityLevel.NONE, compatibility_group="g"))
    assert client().get_config(subject).compatibility_group == "g"
    assert client().delete_config(subject).compatibility_level == ConfigCompatibilityLevel.NONE
    assert client().update_mode(subject, "IMPORT", force=True) == "IMPORT"
    assert client().get_mode(subject) == "IMPORT"
    assert client().delete_mode(subject) == "IMPORT"
    assert client().update_global_mode("READONLY") == "READONLY"
    assert client().get_global_mode() == "READONLY"
    with rejected(422):
        client().delete_subject(subject)
    client().update_global_mode("READWRITE")

    client().register_schema(subject, Schema('"long"', "AVRO"))
    assert client().delete_version(subject, 2) == 2
    assert client().delete_version(subject, 2, permanent=True) == 2
    assert client().delete_subject(subject) == [1]
    assert client().delete_subject(subject, permanent=True) == [1]

    # Associations are not implemented. On status 404, the serializers use the topic name strategy.
    with rejected(404):
        client().get_associations_by_resource_name("t", "-")
    with rejected(404):
        client().create_association(AssociationCreateOrUpdateRequest(resource_name="t"))
    with rejected(404):
        client().delete_associations("t")


json.dump(write() if job["action"] == "write" else read(), sys.stdout)
