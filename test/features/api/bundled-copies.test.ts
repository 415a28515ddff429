// Each published package bundles its own copy of the modules that it imports. A query string loads such a
// copy here.
import assert from 'node:assert/strict';
import { it } from 'node:test';

type Exports = Record<string, unknown>;

function loadCopies(path: string): Promise<[Exports, Exports]> {
  const url = new URL(`../../../packages/${path}`, import.meta.url).href;
  return Promise.all([import(url), import(`${url}?copy`)]);
}

void it('recognizes the errors that another package has created', async () => {
  const classesByModule = {
    'core/client/src/errors/kafka-error.ts': ['KafkaError'],
    'core/client/src/errors/permanent-error.ts': ['PermanentError'],
    'core/client/src/serde/serde.ts': ['SerdeNotReadyError'],
    'services/connect/src/api/connector.ts': [
      'RetriableError',
      'RecordError',
      'ConnectorFailure',
      'RewindError',
    ],
    'services/connect/src/config/parse-config.ts': ['ConfigError'],
    'services/connect/src/source/missing-topics.ts': ['MissingTopicError'],
    'base/schemas/src/client/registry-connection.ts': ['RegistryError'],
    'base/schemas/src/data/data-error.ts': ['DataError'],
  };
  const others: unknown[] = [];
  for (const [path, names] of Object.entries(classesByModule)) {
    const [original, copy] = await loadCopies(path);
    for (const name of names) {
      const errorClass = original[name] as ErrorConstructor;
      const error: unknown = Object.create((copy[name] as ErrorConstructor).prototype);
      assert.ok(error instanceof errorClass, name);
      assert.ok(!others.some((other) => other instanceof errorClass), name);
      others.push(error);
    }
  }
});

void it("gives a service another connection than the application's group member", async () => {
  type Acquire = (cluster: object, kind: string) => { readonly key: string };
  const cluster = {};
  const copies = await loadCopies('core/client/src/cluster/connection-keys.ts');
  const keys = copies.map((copy) => (copy.acquireConnectionKey as Acquire)(cluster, 'group').key);
  assert.deepEqual(keys, ['group 0', 'group 1']);
});
