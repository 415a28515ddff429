// Uses the installed serdes against the registry whose URL is the first argument, in all three formats. It
// runs on the oldest supported Node.js, and also as a bundle without node_modules.
import assert from 'node:assert/strict';
import { connect, topic } from '@moldau/client';
import { type RegistrySerde, SchemaRegistry } from '@moldau/registry';

const [url = '', broker = ''] = process.argv.slice(2);
const registry = new SchemaRegistry({ url });
const id = 2n ** 63n - 1n;
const cases: readonly (readonly [RegistrySerde<unknown>, unknown])[] = [
  [registry.avro({ schema: { type: 'array', items: 'long' } }), [id]],
  [
    // The build must include the descriptors of the well-known types.
    registry.protobuf({
      schema: `syntax = "proto3"; import "google/protobuf/source_context.proto";
        message M { int64 id = 1; google.protobuf.SourceContext source = 2; }`,
    }),
    { id, source: { file_name: 'a' } },
  ],
  [registry.jsonSchema({ schema: { properties: { page: { pattern: '^/' } } } }), { id, page: '/' }],
];

/** CommonJS has no top-level await. */
async function main(): Promise<void> {
  const kafka = connect({ brokers: [broker] });
  for (const [index, [serde, value]] of cases.entries()) {
    const typed = topic(`schemas-${process.pid}-${index}`, { value: serde });
    await kafka.producer().send(typed, { value });
    const consumer = kafka.consumer({ group: typed.name, topics: [typed], from: 'earliest' });
    const first = await consumer[Symbol.asyncIterator]().next();
    assert.deepEqual(first.value?.value, value);
    process.stdout.write(`${serde.name}\n`);
  }
  await kafka.close();
}

void main();
