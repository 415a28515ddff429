import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure, type SinkRecord } from '../connector.ts';
import { ExactNumber } from '../data/exact-number.ts';
import { type DataSchema, DECIMAL, TIMESTAMP } from '../data/schema.ts';
import { archivePlan, ARCHIVE_SETTINGS } from './archive-settings.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import { checkSettings } from '../settings/check-settings.ts';

const record = (value: unknown, valueSchema?: DataSchema): SinkRecord => ({
  topic: 'clicks',
  partition: 0,
  offset: 0,
  timestamp: 0,
  key: null,
  value,
  valueSchema,
  headers: new Map() as never,
});

async function csvFormat(): Promise<(each: SinkRecord) => string> {
  const problems: string[] = [];
  const options = { of: 'x', providers: new Map(), withoutEffect: {} };
  const settings = checkSettings(ARCHIVE_SETTINGS, { 'format.class': 'csv' }, options, problems);
  assert.deepEqual(problems, []);
  const { formatOf } = await archivePlan(settings, new NodeRandom());
  return (each) => {
    const file = formatOf(each).begin();
    file.add(each);
    return Buffer.from(file.drain(true)).toString();
  };
}

void test('the schema of a record names the columns of its file', async () => {
  const fileOf = await csvFormat();
  const fields = [
    { field: 'page', type: 'string' },
    { field: 'shop.country', type: 'string' },
    { field: 'n', type: 'int32' },
    { field: 'price', type: 'bytes', name: DECIMAL },
    { field: 'at', type: 'int64', name: TIMESTAMP },
    { field: 'raw', type: 'bytes' },
    { field: 'buyer', type: 'struct', fields: [{ field: 'id', type: 'int64' }] },
  ] as const;
  const value = {
    page: '/',
    'shop.country': 'KR',
    n: 7,
    price: new ExactNumber('12.50'),
    at: new Date(5),
    raw: new Uint8Array([1, 2]),
    buyer: { id: 1 },
  };
  assert.equal(
    fileOf(record(value, { type: 'struct', fields })),
    'page,shop_country,n,price,at,raw,buyer\n/,KR,7,12.50,1970-01-01T00:00:00.005Z,AQI=,"{""id"":1}"\n',
  );
});

void test('a value without a schema ends the connector; one whose schema has no fields is refused', async () => {
  const fileOf = await csvFormat();
  assert.throws(() => fileOf(record({ page: '/' })), ConnectorFailure);
  for (const each of [record(null), record('text', { type: 'string' })])
    assert.throws(() => fileOf(each), TypeError);
});
