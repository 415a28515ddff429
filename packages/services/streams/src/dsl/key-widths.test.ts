import assert from 'node:assert/strict';
import { it } from 'node:test';
import { deserialize, serialize } from 'node:v8';
import { custom, string, topic } from '@moldau/client';
import { partitionForKey } from '@moldau/client/records';
import { testDriver } from '../test-driver.ts';

type Row = Readonly<Record<string, unknown>>;

const events = topic('typed', {
  key: string(),
  value: custom<object>({ name: 'v8', serialize, deserialize }),
});
const VERSION = { '__moldau.keyversion': '100' };

function recordKeyIn(partition: number): string {
  return ['a', 'b', 'c', 'd', 'e'].find((key) => partitionForKey(Buffer.from(key), 2) === partition)!;
}

/** A migration of the key moves the row from partition 0 to partition 1. */
function write(op: string, after: Row, partition = 0) {
  const value = { op, after, source: { snapshot: op === 'r' ? 'incremental' : 'false' } };
  const headers = partition === 0 ? {} : VERSION;
  return { key: recordKeyIn(partition), value, headers, timestamp: partition === 0 ? 50 : 150 };
}

function replaceKey(former: Row, current: Row) {
  const bigints = Object.keys(current).filter((name) => typeof current[name] === 'bigint');
  const headers = {
    ...VERSION,
    '__moldau.formerkey': 'replaced',
    '__moldau.formervalue': serialize({ op: 'u', after: former }),
    '__moldau.bigints': JSON.stringify(bigints),
    '__moldau.keyvalues': JSON.stringify([former, current], (_, value: unknown) =>
      typeof value === 'bigint' ? Number(value) : value,
    ),
  };
  return { key: recordKeyIn(0), value: { op: 'd' }, headers, timestamp: 150 };
}

async function readRows(records: ReturnType<typeof write | typeof replaceKey>[]): Promise<Row[]> {
  const driver = testDriver({ partitions: 2 });
  const table = driver.cdcTable(events, { key: (row: Row) => row.uuid ?? Object.values(row) });
  for (const record of records) await driver.send(events, record);
  const rows: Row[] = [];
  for await (const { value } of table.range()) rows.push(value);
  return rows;
}

it('keeps one row if an update is the first event with another width', async () => {
  assert.deepEqual(await readRows([write('c', { id: 1 }), write('u', { id: 1n })]), [{ id: 1n }]);
});

it('deletes every width of a key that is replaced before its copy', async () => {
  const current = { id: 1n, uuid: 'a' };
  // Compaction can have removed the update.
  for (const updates of [[write('u', { id: 1n })], []]) {
    const former = [write('c', { id: 1 }), ...updates, replaceKey({ id: 1n }, current)];
    assert.deepEqual(await readRows([...former, write('r', current, 1)]), [current]);
  }
});

it('keeps one row that changes its width and its partition, in every order of arrival', async () => {
  const rest = { a: 1n, b: 2, c: 3n, d: 4 };
  for (const [former, current] of [
    [{ id: 1 }, { id: 1n }],
    [{ id: 1n }, { id: 1 }],
    [
      { id: 1n, ...rest },
      { id: 1, ...rest },
    ],
  ] as const)
    for (const op of ['r', 'u'])
      for (const position of [0, 1, 2]) {
        const records = [write('r', former), replaceKey(former, current)];
        assert.deepEqual(await readRows(records.toSpliced(position, 0, write(op, current, 1))), [current]);
      }
});

it('keeps a row until its next event if the new key has the same width', async () => {
  for (const row of [{ id: 1 }, { id: 1n }])
    assert.deepEqual(await readRows([write('c', row), replaceKey(row, row)]), [row]);
});

it('replaces a width that only another partition has had when the row is copied', async () => {
  const current = { id: 1, tenant: 2 };
  assert.deepEqual(await readRows([write('c', { id: 1n, tenant: 2 }), write('r', current, 1)]), [current]);
});

it('deletes a width that the partition of an event has never had, for a key of any length', async () => {
  for (const rest of [[], [1n, 2, 3n], [1n, 2, 3n, ...Array.from({ length: 28 }, () => 4)]])
    for (const op of ['r', 'u', 'd']) {
      const driver = testDriver({ partitions: 2 });
      const table = driver.cdcTable(events, { key: (row: Row) => [row.id, ...rest] });
      const ids = [1n, 2n, 3n, 4n, 5n, 6n];
      for (const id of ids) {
        await driver.send(events, write('c', { id: Number(id) }));
        const event = write(op, { id }, 1);
        await driver.send(events, { ...event, value: { ...event.value, before: { id } }, headers: {} });
      }
      const stored: unknown[] = [];
      for await (const { value } of table.range()) stored.push(value.id);
      assert.deepEqual(stored, op === 'd' ? [] : ids);
    }
});

it('keeps an omitted column when the key is widened, and counts the rows that change their task', async () => {
  for (const partitions of [1, 4]) {
    const driver = testDriver({ partitions });
    const table = driver.cdcTable(events, { key: (row: Row) => row.id });
    for (let id = 0; id < 16; id++) {
      await driver.send(events, write('c', { id, photo: 'large' }));
      await driver.send(events, write('u', { id: BigInt(id), photo: '__debezium_unavailable_value' }));
    }
    const photos: unknown[] = [];
    for await (const { value } of table.range()) photos.push(value.photo);
    const incomplete = photos.filter((photo) => photo !== 'large').length;
    assert.equal(photos.length, 16);
    assert.equal(incomplete > 0, partitions > 1);
    assert.equal(driver.counters.incomplete, incomplete);
  }
});
