// The agent for @confluentinc/schemaregistry.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import * as confluent from '@confluentinc/schemaregistry';
import type { FormatJob, SchemaDefinition } from '../jobs.ts';
import { runJob } from './run-job.ts';

// The client loads the CommonJS build of this package, and descriptors must come from the same build.
const require = createRequire(import.meta.url);
const protobuf = require('@bufbuild/protobuf');
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt');

const { VALUE } = confluent.SerdeType;

await runJob((url) => {
  const client = new confluent.SchemaRegistryClient({ baseURLs: [url] });
  const deserializers = {
    AVRO: new confluent.AvroDeserializer(client, VALUE, {}),
    PROTOBUF: new confluent.ProtobufDeserializer(client, VALUE, {}),
    JSON: new confluent.JsonDeserializer(client, VALUE, { validate: true }),
  };

  async function serialize(format: FormatJob, schema: SchemaDefinition, value: object): Promise<Buffer> {
    const { type: schemaType, topic, referenceName: name, reference } = format;
    if (schemaType === 'PROTOBUF') {
      // The serializer registers the message's file and its imports as base64 descriptors.
      const file = [reference.descriptor, schema.descriptor];
      const registry = protobuf.createFileRegistry(protobuf.fromJson(FileDescriptorSetSchema, { file }));
      const serializer = new confluent.ProtobufSerializer(client, VALUE, {
        autoRegisterSchemas: true,
        registry,
      });
      return serializer.serialize(topic, protobuf.create(registry.getMessage('shop.Order'), value));
    }
    await client.register(name, { schemaType, schema: reference.text });
    const references = [{ name, subject: name, version: 1 }];
    const useSchemaId = await client.register(`${topic}-value`, {
      schemaType,
      schema: schema.text,
      references,
    });
    const Serializer = schemaType === 'AVRO' ? confluent.AvroSerializer : confluent.JsonSerializer;
    return new Serializer(client, VALUE, { useSchemaId, validate: true }).serialize(topic, value);
  }

  return {
    async encode(format) {
      const values = [];
      for (const { schema, value } of format.writes) values.push(await serialize(format, schema, value));
      await assert.rejects(serialize(format, format.incompatible, {}), { status: 409 });
      return values;
    },
    async decode({ type, topic }, bytes) {
      const value = await deserializers[type].deserialize(topic, bytes);
      return JSON.parse(
        JSON.stringify(value, (key, item: unknown) => (key === '$typeName' ? undefined : item)),
      );
    },
    callRestMethods: () => callRestMethods(url),
  };
});

async function callRestMethods(url: string): Promise<void> {
  // A new client has empty caches, so each call reaches the registry.
  const client = () => new confluent.SchemaRegistryClient({ baseURLs: [url] });
  const subject = 'confluent-js';
  const rule = { name: 'positive', kind: 'CONDITION', mode: 'WRITE', type: 'CEL', expr: 'message > 0' };
  const info = {
    schema: '"int"',
    metadata: { properties: { owner: 'a b' } },
    ruleSet: { domainRules: [rule] },
  };
  const { id, guid } = await client().registerFullResponse(subject, info);
  const stored = { ...info, id, guid, subject, version: 1 };
  assert.equal(await client().register(subject, info, true), id);
  assert.equal(await client().getId(subject, info), id);
  assert.equal(await client().getVersion(subject, info), 1);
  assert.partialDeepStrictEqual(await client().getBySubjectAndId(subject, id), info);
  assert.partialDeepStrictEqual(await client().getByGuid(guid), info);
  assert.partialDeepStrictEqual(await client().getIdFullResponse(subject, info), stored);
  assert.partialDeepStrictEqual(await client().getLatestSchemaMetadata(subject), stored);
  assert.partialDeepStrictEqual(await client().getSchemaMetadata(subject, 1), stored);
  assert.partialDeepStrictEqual(await client().getLatestWithMetadata(subject, { owner: 'a b' }), stored);
  assert.deepEqual(await client().getAllVersions(subject), [1]);
  assert.ok((await client().getAllSubjects()).includes(subject));
  assert.equal(await client().testSubjectCompatibility(subject, { schema: '"long"' }), true);
  assert.equal(await client().testCompatibility(subject, 1, { schema: '"string"' }), false);

  assert.equal(await client().updateCompatibility(subject, 'FULL'), 'FULL');
  assert.equal(await client().getCompatibility(subject), 'FULL');
  assert.deepEqual(await client().updateConfig(subject, { normalize: true }), { normalize: true });
  assert.deepEqual(await client().getConfig(subject), { compatibilityLevel: 'FULL', normalize: true });
  assert.equal(await client().updateDefaultCompatibility('NONE'), 'NONE');
  assert.equal(await client().getDefaultCompatibility(), 'NONE');
  await client().updateDefaultConfig({ compatibility: 'BACKWARD' });
  assert.deepEqual(await client().getDefaultConfig(), { compatibilityLevel: 'BACKWARD' });

  await client().register(subject, { ...info, metadata: { properties: { owner: 'c' } } });
  assert.equal(await client().deleteSubjectVersion(subject, 2), 2);
  assert.equal(await client().deleteSubjectVersion(subject, 2, true), 2);
  assert.deepEqual(await client().deleteSubject(subject), [1]);
  assert.deepEqual(await client().deleteSubject(subject, true), [1]);
  await assert.rejects(client().getByGuid(guid), { status: 404, errorCode: 40403 });

  // Associations are not implemented. On status 404, the serializers use the topic name strategy.
  await assert.rejects(client().getAssociationsByResourceName('t', '-', 'topic', [], null, 0, -1), {
    status: 404,
  });
  await assert.rejects(client().createAssociation({ resourceName: 't' }), { status: 404 });
  await assert.rejects(client().deleteAssociations('t', null, null, false), { status: 404 });
}
