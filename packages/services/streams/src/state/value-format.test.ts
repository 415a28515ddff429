import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, SerdeNotReadyError, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';
import { inputFormat, shapeOf, versionedFormat } from './value-format.ts';

const orders = topic('orders', { key: string(), value: json<{ total: number; tip: number }>() });
const formats = [1, 2, 3].map((version) =>
  versionedFormat('sums', version, version === 1 ? undefined : (value, from) => ({ value, from })),
);

it('migrates only the values of earlier versions, and names their version', () => {
  for (const value of [5, 'text', { at: new Date(0) }])
    assert.deepEqual(
      formats.map((writer) => formats[2]!.decode(writer.encode(value))),
      [{ value, from: 1 }, { value, from: 2 }, value],
    );
});

it('rejects a value of a later version', () => {
  for (const reader of formats.slice(0, 2))
    assert.throws(() => reader.decode(formats[2]!.encode(5)), {
      code: 'INCOMPATIBLE_CHANGE',
      message: /`version: 4`/,
    });
});

it('stops if a migration throws, returns nothing or returns NaN', () => {
  for (const migrate of [() => assert.fail(), () => undefined, () => ({ sum: Number.NaN })])
    assert.throws(() => versionedFormat('sums', 2, migrate).decode(5), { code: 'INCOMPATIBLE_CHANGE' });
});

it('waits for the schema that has the defaults', async () => {
  let isLoaded = false;
  const applyDefaults = (row: unknown) => {
    if (!isLoaded) throw new SerdeNotReadyError('a schema', async () => (isLoaded = true));
    return { tip: 0, ...(row as object) };
  };
  const { values } = inputFormat('orders', { ...json(), applyDefaults });
  assert.deepEqual(await values.decodeWhenReady('{"total":1}'), { total: 1, tip: 0 });
});

it('applies defaults only to the values of another schema, or of an unknown one', () => {
  const format = (schema: string | undefined) =>
    inputFormat('orders', { ...json(), describeSchema: () => schema, applyDefaults: () => 'upgraded' })
      .values;
  const read = (writer?: string, reader?: string) => format(reader).decode(format(writer).encode('kept'));
  assert.equal(read('a', 'a'), 'kept');
  for (const schemas of [['a', 'b'], ['a'], [undefined, 'a'], []]) assert.equal(read(...schemas), 'upgraded');
});

it('gives no default for a value of a record that the new schema rejects', () => {
  type Order = { total: number; tip?: number; tax?: number; fee?: number };
  const format = (read: (order: Order) => Order | undefined) => {
    const validate = (input: unknown) => {
      const value = read(input as Order);
      return value === undefined ? { issues: [{ message: 'invalid' }] } : { value };
    };
    return inputFormat('orders', json({ '~standard': { version: 1, vendor: 'test', validate } }));
  };
  const older = format(({ total }) => ({ total }));
  const newer = format(({ total, tip = 0, tax = 0, fee = 0 }) =>
    tax < 0 ? undefined : { total, tip, tax, fee },
  );
  const record = Buffer.from('{"total":9,"tip":2,"tax":-1,"card":"secret"}');
  const stored = older.values.markStored().encode(older.serde.deserialize(record));
  assert.deepEqual(newer.values.decode(stored), { total: 9, tip: 2, tax: -1, fee: 0 });
});

it('describes a shape by its fields and types, and not by its values or their order', () => {
  assert.equal(
    shapeOf({ tags: ['a'], last: null, sums: { total: 3, big: 1n }, seen: new Set() }),
    '{last:null,seen:Set,sums:{big:bigint,total:number},tags:Array}',
  );
});

for (const kind of ['aggregate', 'window', 'session', 'table', 'processor'])
  it(`fails a record that would make a sum NaN: ${kind}`, async () => {
    const driver = testDriver();
    const add = ({ sums }: { sums: number[] }, { tip }: { tip: number }) => ({ sums: [sums[0]! + tip] });
    const options = { name: 'sums', initial: () => ({ sums: [0] }), add };
    const grouped = () => driver.stream(orders).groupByKey();
    if (kind === 'aggregate') grouped().aggregate(options);
    else if (kind === 'window') grouped().window({ size: 10, grace: 0 }).aggregate(options);
    else if (kind === 'session')
      grouped()
        .session({ gap: 10, grace: 0 })
        .aggregate({ ...options, merge: (a) => a });
    else if (kind === 'table')
      driver
        .table(orders)
        .groupBy(() => 'all')
        .aggregate({ ...options, subtract: add });
    else {
      const sums = driver.store<string, number>('sums');
      driver.stream(orders).process({
        name: 'sum',
        stores: [sums],
        onRecord: ({ key, value }, context) => context.store(sums).put(key, 1 + value.tip),
      });
    }
    await assert.rejects(driver.send(orders, { key: 'a', value: { total: 1 } as never }), {
      code: 'RECORD_FAILED',
      message: /the store sums contains NaN.*`migrate`/,
    });
  });

it('requires `version` and `migrate` together', () => {
  for (const options of [{ version: 2 }, { migrate: () => 0 }, { version: 0 }])
    assert.throws(() => testDriver().store('sums', options), { code: 'INVALID_ARGUMENT' });
});
