// This test needs a process of its own, because other tests load the server and the formats.
import assert from 'node:assert/strict';
import { registerHooks } from 'node:module';
import { test } from 'node:test';

test('loads no server code, and loads a format when a serde first needs it', async (t) => {
  const loaded: string[] = [];
  const hooks = registerHooks({ load: (url, context, next) => (loaded.push(url), next(url, context)) });
  t.after(() => hooks.deregister());
  const matching = (pattern: RegExp): string[] => loaded.filter((url) => pattern.test(url));
  const { SchemaRegistry } = await import('./index.ts');
  const registry = new SchemaRegistry({
    url: 'http://registry',
    transport: async () => Response.json({ id: 1 }),
  });
  const serde = registry.avro({ schema: '"int"' });
  registry.protobuf();
  registry.jsonSchema();
  assert.deepEqual(matching(/node_modules|\/(?:avro|protobuf|json-schema|native)\//), []);
  await serde.encode(1, 'numbers');
  assert.notDeepEqual(matching(/\/avro\//), []);
  assert.deepEqual(
    matching(/protobufjs|@bufbuild|\/json-schema\/|registry\/src\/(?!serde|index)|client\/src\/(?!serde)/),
    [],
  );
});
