// The agent for @kafkajs/confluent-schema-registry.
import assert from 'node:assert/strict';
import { SchemaRegistry } from '@kafkajs/confluent-schema-registry';
import { runJob } from './run-job.ts';

await runJob((host) => {
  const registry = new SchemaRegistry({ host }, { PROTOBUF: { messageName: 'Order' } });
  return {
    async encode({ type, topic, referenceName: name, reference, writes, incompatible }) {
      await new SchemaRegistry({ host }).register({ type, schema: reference.text }, { subject: name });
      const references = [{ name, subject: name, version: 1 }];
      const register = (schema: string): Promise<{ id: number }> =>
        registry.register({ type, schema, references }, { subject: `${topic}-value` });
      const values = [];
      for (const { schema, value } of writes)
        values.push(await registry.encode((await register(schema.text)).id, value));
      await assert.rejects(register(incompatible.text), { status: 409 });
      return values;
    },
    decode: (_, bytes) => registry.decode(bytes),
    async callRestMethods() {
      const schema = { type: 'record', name: 'Rest', namespace: 'kafkajs', fields: [] };
      const options = { compatibility: 'FULL' };
      const { id } = await registry.register(schema, options);
      assert.equal((await registry.register(schema, options)).id, id);
      await assert.rejects(registry.register(schema, { compatibility: 'NONE' }), /NONE != FULL/);
      assert.equal(await registry.getRegistryId('kafkajs.Rest', 1), id);
      assert.equal(await registry.getRegistryIdBySchema('kafkajs.Rest', schema), id);
      assert.equal(await registry.getLatestSchemaId('kafkajs.Rest'), id);
      assert.equal((await new SchemaRegistry({ host }).getSchema(id)).name, 'kafkajs.Rest');
      assert.ok((await registry.api.Subject.all()).data().includes('kafkajs.Rest'));
      const check = { subject: 'kafkajs.Rest', version: 'latest', body: { schema: '"int"' } };
      assert.deepEqual((await registry.api.Subject.compatible(check)).data(), { is_compatible: false });
    },
  };
});
