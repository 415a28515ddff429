import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startTestTarget } from '../../test-support/test-target.ts';

const SINK = { topics: 'shop.orders', 'connection.url': 'postgres://127.0.0.1:1/shop' };
const REPLICA = { ...SINK, 'connector.class': 'debezium-postgres' };

for (const [sink, key, kept, changed] of [
  [{ ...SINK, 'connector.class': 'postgres' }, 'topics.to.tables.mapping', 'shop.orders:shop.orders', ''],
  [REPLICA, 'insert.mode', 'insert', 'upsert'],
  [REPLICA, 'quote.identifiers', 'false', 'true'],
  [REPLICA, 'delete.enabled', 'false', 'true'],
  [REPLICA, 'truncate.enabled', 'false', 'true'],
] as const)
  void test(`rejects a file that omits a running sink's ${key}, until it has stated the default`, async (t) => {
    const { plan, apply } = await startTestTarget(t);
    const file = (value?: string) => JSON.stringify({ connectors: { copy: { ...sink, [key]: value } } });
    await apply(file(kept));
    await assert.rejects(plan(file()), new RegExp(`without "${key}", the running sink`));
    await apply(file(changed));
    assert.deepEqual((await plan(file())).changes[0]?.details[0], `remove ${key}`);
  });
