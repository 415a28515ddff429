// Tier: ci, because it runs a broker, the files sink and DuckDB.
import assert from 'node:assert/strict';
import { globSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startConnectors } from '@moldau/connect';
import { waitUntil } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';
import { query } from '../../../test-support/query.ts';
import { quoteString } from '../../engine/syntax-tree.ts';

const PROPERTIES = {
  page: { type: 'string' },
  price: { type: 'number', multipleOf: 0.01 },
  seen: { type: 'string', format: 'date-time' },
  items: { type: 'array', items: { type: 'object', properties: { id: { type: 'integer' } } } },
  extra: {},
  _KEY: { type: 'string' },
};
const BEFORE_SCHEMA = ['{"page":"/old"}'];
const FITTING =
  '{"page":"/","price":19.99,"seen":"2026-03-01T12:30:00.123Z","items":[{"id":1}],"extra":"1","_KEY":"x"}';
const UNTIDY = [
  '{"page":"/a","PAGE":1,"_time":"1999-01-01","_value":2,"__proto__":3,"coupon":7}',
  '{"page":404,"items":[{"id":2,"color":"red"},{"id":1e30}]}',
  String.raw`{"page":"\ud800"}`,
  '[1]',
];
const EVOLVED = '{"page":"/new","coupon":8}';

void test("Parquet files have the columns of the topic's schema, and lose nothing else", async () => {
  await using broker = await startBroker({
    topics: { clicks: { partitions: 1, configs: { 'retention.ms': -1 } } },
  });
  await using kafka = connect({ brokers: broker.brokers });
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-declared-'));
  const registry = new RegistryClient({ url: broker.schemaRegistryUrl });
  const config = {
    'connector.class': 'files',
    topics: 'clicks',
    directory: directory.path,
    'format.class': 'parquet',
    'value.converter.schema.registry.url': broker.schemaRegistryUrl,
  };
  let count = 0;
  /** Returns the sink's warning. */
  async function archive(values: readonly (string | null)[], properties?: object) {
    const schema = JSON.stringify({ type: 'object', properties, additionalProperties: false });
    if (properties !== undefined) await registry.register('clicks-value', { schemaType: 'JSON', schema });
    await kafka.producer().sendMany(
      'clicks',
      values.map((value) => ({ key: 'ada', value, timestamp: ++count })),
    );
    await using sink = await startConnectors({ kafka, connectors: { archive: config } });
    await Promise.race([sink.stopped, waitUntil(() => sink.status.connectors[0]!.records === values.length)]);
    return sink.status.connectors[0]!.warning;
  }
  assert.match((await archive(BEFORE_SCHEMA))!, /clicks has no schema/);
  assert.equal(await archive([FITTING, ...UNTIDY, null], PROPERTIES), undefined);
  await archive([EVOLVED], { ...PROPERTIES, coupon: { type: 'integer' } });
  assert.equal(globSync('clicks/*', { cwd: directory.path }).length, 3);

  const run = (sql: string) => query(kafka, sql, { registry, hasFileAccess: true });
  const files = `read_parquet(${quoteString(join(directory.path, 'clicks/*'))}, union_by_name := true)`;
  const described = await run(`select column_name, column_type from (describe from ${files})`);
  assert.deepEqual(Object.fromEntries(described.rows), {
    page: 'VARCHAR',
    price: 'DECIMAL(38,2)',
    seen: 'TIMESTAMP WITH TIME ZONE',
    items: 'STRUCT(id BIGINT)[]',
    extra: 'VARCHAR',
    __KEY: 'VARCHAR',
    coupon: 'BIGINT',
    _value: 'VARCHAR',
    _key: 'VARCHAR',
    _time: 'TIMESTAMP WITH TIME ZONE',
  });
  const cells = "concat_ws(' ', epoch_ms(_time), _key, page, price, items[1].id, coupon)";
  assert.deepEqual((await run(`select ${cells}, _value from ${files} order by _time`)).rows, [
    ['1 ada', BEFORE_SCHEMA[0]],
    ['2 ada / 19.99 1', null],
    ['3 ada /a', UNTIDY[0]],
    ['4 ada 2', UNTIDY[1]],
    ['5 ada', UNTIDY[2]],
    ['6 ada', UNTIDY[3]],
    ['7 ada', 'null'],
    ['8 ada /new 8', null],
  ]);

  const table = `archive(clicks, ${quoteString(directory.path)})`;
  const sql = `select _time, _key, page, price, seen, coupon, _value from ${table} order by 1`;
  const fromTopic = await run(sql);
  await kafka.admin.topics.deleteRecords({ topic: 'clicks', partition: 0, before: count });
  assert.deepEqual((await run(sql)).rows, fromTopic.rows);
});
