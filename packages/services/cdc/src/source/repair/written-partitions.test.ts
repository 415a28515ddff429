import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RecordCheck, WrittenRecord } from '@moldau/connect/toolkit';
import { type StoredPartitions, WrittenPartitions } from './written-partitions.ts';

const MINUTE_MS = 60_000;

test('a restart after any commit knows each last record, although a commit stores few of them', async () => {
  const source = new Source();
  const expected = new Map<number, number>();
  for (let offset = 0; offset < 400; offset++) {
    source.commit(offset % 150, offset);
    expected.set(offset % 150, offset);
    const checked = new Map<number, number>();
    source.stateOf = (record) => {
      checked.set(record.partition, record.offset);
      return 'present';
    };
    assert.deepEqual(await source.restart().findLosses('recovering'), []);
    assert.deepEqual(checked, expected);
  }
  assert.ok(source.storedBytes / 400 < 1500, `${source.storedBytes}`);
});

test('a loss is reported once, from an earlier record that the partition has', async () => {
  for (const [lostFrom, fromLsn] of [
    [29, 26],
    [25, 21],
    [3, 0],
  ] as const) {
    const source = new Source();
    for (let offset = 0; offset < 30; offset++) source.commit(0, offset);
    source.stateOf = ({ offset }) => (offset < lostFrom ? 'present' : 'lost');
    assert.deepEqual(await source.written.findLosses('recovering'), [
      { topic: 't', cause: 'lost', fromLsn, fromTimeMs: fromLsn * MINUTE_MS || undefined },
    ]);
    source.commit(1, 0);
    assert.deepEqual(await source.restart().findLosses('recovering'), []);
  }
});

test('a missing or unreadable topic is a loss only at the start, which waits for an undecided record', async () => {
  const source = new Source();
  source.commit(0, 0);
  for (const state of ['no-topic', 'denied', 'undecided'] as const) {
    source.stateOf = () => state;
    assert.deepEqual(await source.restart().findLosses('running'), []);
    const starting = source.restart().findLosses('recovering');
    if (state === 'undecided') await assert.rejects(starting, { name: 'RetriableError' });
    else assert.equal((await starting).length, 1);
  }
});

test('an unreadable topic is no loss after a restart', async () => {
  const source = new Source();
  source.commit(0, 0);
  source.stateOf = () => 'denied';
  assert.deepEqual(await source.restart().findLosses('restarting'), []);
});

test('after a failover, a removed record counts as lost unless the source had seen its removal', async () => {
  for (const earlier of [undefined, 'running', 'restarting'] as const) {
    const source = new Source();
    source.commit(0, 0);
    // With an unchanged leader epoch, a check does not fetch the record.
    source.stateOf = ({ leaderEpoch }) =>
      earlier === 'running' && leaderEpoch === 0 ? 'present' : 'cleaned';
    if (earlier !== undefined) assert.deepEqual(await source.written.findLosses(earlier), []);
    source.store();
    source.stateOf = () => 'cleaned';
    assert.deepEqual(
      (await source.restart().findLosses('recovering')).map(({ cause }) => cause),
      earlier === undefined ? ['cleaned'] : [],
    );
  }
});

test('a loss is found in the first of many partitions, whose offsets each fit into a record', async () => {
  const source = new Source();
  const record = { topic: 't'.repeat(249), offset: 0, producerId: 1, leaderEpoch: 0 };
  for (let partition = 0; partition < 5000; partition++)
    source.written.add({ ...record, partition }, { lsn: 0, commitMicros: 0 }, false);
  assert.ok(source.store().all!.every((page) => JSON.stringify(page).length < 1_000_000));
  source.stateOf = ({ partition }) => (partition % 4999 === 0 ? 'lost' : 'present');
  assert.equal((await source.restart().findLosses('recovering')).length, 2);
});

/** The LSN of a record, and its time in minutes, equal its offset. */
class Source {
  stateOf: (record: WrittenRecord) => RecordCheck['state'] = () => 'present';
  storedBytes = 0;
  #stored: StoredPartitions = { recent: undefined, all: undefined };
  readonly written = this.restart();

  restart(): WrittenPartitions {
    const checkRecords = (records: readonly WrittenRecord[]) =>
      Promise.resolve(records.map((record) => ({ state: this.stateOf(record), leaderEpoch: 0 })));
    return new WrittenPartitions({ checkRecords }, this.#stored);
  }

  commit(partition: number, offset: number): void {
    const position = { lsn: offset, commitMicros: offset * MINUTE_MS * 1000 };
    this.written.add({ topic: 't', partition, offset, producerId: 1, leaderEpoch: 0 }, position, true);
    this.store();
  }

  store(): StoredPartitions {
    const { recent, all } = this.written.toOffsets();
    this.storedBytes += JSON.stringify([recent, all]).length;
    this.#stored = { recent, all: all ?? this.#stored.all };
    return this.#stored;
  }
}
