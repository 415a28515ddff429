import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { Writer } from '@moldau/protocol';
import {
  newOffsetCommitKey,
  newOffsetCommitValue,
  offsetCommitKey,
  offsetCommitType,
  offsetCommitValue,
} from '@moldau/protocol/messages/records/offset-commit';
import { newTopicRecord } from '@moldau/protocol/messages/metadata/topic-record';
import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records';
import { writeMetadataRecord } from '@moldau/protocol/records/metadata';
import { SimulatedDisk } from '@moldau/runtime/simulated';

import { LocalLogFixture, DIRECTORY } from '@moldau/broker/test-support/storage';
import { encodeAborted } from '@moldau/broker/storage';
import { openLocalMetadataStore } from '@moldau/broker/local-storage';
import { encodeProducerSnapshot, ProducerStateManager } from '@moldau/broker/test-support/internals';
import { batchAt } from '../../test-support/kafka-log-dir.ts';
import { dumpFile } from './dump-file.ts';
import { rowAsJson, rowAsText, type DumpRow } from './dump-row.ts';

const ZEROS = '0'.repeat(20);

async function diskWith(path: string, content: Uint8Array): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  await disk.makeDirectory(path.slice(0, path.lastIndexOf('/')));
  const file = await disk.open(path, { mode: 'create' });
  await file.write([content], 0);
  await file.close();
  return disk;
}

interface DumpResult {
  readonly rows: DumpRow[];
  readonly corruptions: number | undefined;
}

async function dump(disk: SimulatedDisk, path: string, records = true): Promise<DumpResult> {
  const rows: DumpRow[] = [];
  const sink = (row: DumpRow): void => {
    // Both output formats must render the row on one line.
    assert.doesNotMatch(rowAsText(row), /\n/);
    JSON.parse(rowAsJson(row));
    rows.push(row);
  };
  return { corruptions: await dumpFile(path, { disk, records, decoder: undefined, sink }), rows };
}

async function dumpBytes(path: string, content: Uint8Array): Promise<DumpResult> {
  return dump(await diskWith(path, content), path);
}

const rowsOfKind = (rows: readonly DumpRow[], row: string): DumpRow[] =>
  rows.filter((candidate) => candidate.row === row);

describe('dump of a segment', () => {
  const path = `/logs/orders-0/${ZEROS}.log`;
  const marker = buildEndTransactionBatch({
    type: 'abort',
    coordinatorEpoch: 3,
    producerId: 9,
    producerEpoch: 0,
    timestamp: 77,
    baseOffset: 3,
  });

  it('prints batches, records and markers', async () => {
    const bytes = Buffer.concat([
      batchAt(0, 2, { codec: 'gzip' }),
      buildBatch({ baseOffset: 2, records: [{ timestamp: 5, key: null, value: Uint8Array.of(0, 255) }] }),
      marker,
    ]);
    const { rows, corruptions } = await dumpBytes(path, bytes);
    assert.equal(corruptions, 0);
    assert.deepEqual(rows.filter((row) => row.row !== 'batch').map(rowAsText), [
      `file path=${path}`,
      'record offset=0 timestamp=1000 key="k0" value="v0"',
      'record offset=1 timestamp=1001 key="k1" value="v1"',
      'record offset=2 timestamp=5 key=null value=0x00ff',
      'control offset=3 timestamp=77 type=abort coordinatorEpoch=3',
    ]);
    const [first, second, third] = rowsOfKind(rows, 'batch');
    assert.deepEqual([first?.['codec'], first?.['count'], first?.['position']], ['gzip', 2, 0]);
    assert.equal(second?.['position'], first?.['size']);
    assert.deepEqual([third?.['control'], third?.['transactional'], third?.['producerId']], [true, true, 9]);
  });

  it('reports corruption and continues with the next valid batch', async () => {
    const first = batchAt(0, 3);
    const bad = Buffer.from(batchAt(3, 3));
    bad[90]! ^= 4;
    const { rows, corruptions } = await dumpBytes(path, Buffer.concat([first, bad, batchAt(6, 1)]));
    assert.equal(corruptions, 1);
    const [corruption] = rowsOfKind(rows, 'corruption');
    assert.equal(corruption?.['position'], first.length);
    assert.equal(corruption?.['next'], first.length + bad.length);
    assert.match(rowAsText(corruption), /checksum/);
    assert.deepEqual(
      rowsOfKind(rows, 'record').map((row) => row['offset']),
      [0, 1, 2, 6],
    );
  });

  it('reports a truncated tail, zeros and out-of-order batches', async () => {
    const valid = batchAt(0, 3);
    for (const tail of [batchAt(3, 3).subarray(0, 80), new Uint8Array(500)]) {
      const { rows, corruptions } = await dumpBytes(path, Buffer.concat([valid, tail]));
      assert.equal(corruptions, 1);
      assert.deepEqual(
        [rowsOfKind(rows, 'corruption')[0]?.['position'], rowsOfKind(rows, 'corruption')[0]?.['next']],
        [valid.length, null],
      );
    }
    const { rows } = await dumpBytes(path, Buffer.concat([valid, batchAt(1, 1)]));
    assert.match(
      rowAsText(rowsOfKind(rows, 'corruption')[0]!),
      /starts at offset 1, but the previous batch ended at 2/,
    );
  });

  it('decodes the records of internal topics based on the directory name', async () => {
    const key = new Writer();
    key.int16(offsetCommitType, 'kind');
    offsetCommitKey.encode(key, newOffsetCommitKey({ group: 'g', topic: 'orders', partition: 1 }), 0);
    const value = new Writer();
    value.int16(3, 'version');
    offsetCommitValue.encode(value, newOffsetCommitValue({ offset: 42, metadata: 'm' }), 3);
    const records = [
      { timestamp: 1, key: key.toBytes(), value: value.toBytes() },
      { timestamp: 2, key: key.toBytes(), value: null },
      { timestamp: 3, key: Uint8Array.of(0, 99), value: null },
    ];
    const { rows } = await dumpBytes(`/logs/__consumer_offsets-3/${ZEROS}.log`, buildBatch({ records }));
    const [commit, removed, unknown] = rowsOfKind(rows, 'record');
    assert.equal(commit?.['type'], 'OffsetCommit');
    assert.deepEqual({ ...(commit?.['key'] as object) }, { group: 'g', topic: 'orders', partition: 1 });
    assert.equal((commit?.['value'] as { offset?: number } | undefined)?.offset, 42);
    assert.equal(removed?.['value'], null);
    assert.match(rowAsText(unknown!), /kind 99/);

    const topic = writeMetadataRecord('TopicRecord', newTopicRecord({ name: 'orders' }));
    const log = buildBatch({ records: [{ timestamp: 1, value: topic }] });
    const metadata = await dumpBytes(`/logs/__cluster_metadata-0/${ZEROS}.log`, log);
    assert.equal(rowsOfKind(metadata.rows, 'record')[0]?.['type'], 'TopicRecord');
  });
});

describe('dump of index and checkpoint files', () => {
  it('prints indexes up to their unused space and reports out-of-order entries', async () => {
    const entries = Buffer.alloc(8 * 4);
    entries.writeUInt32BE(5, 0);
    entries.writeUInt32BE(4100, 4);
    entries.writeUInt32BE(9, 8);
    entries.writeUInt32BE(8300, 12);
    const path = `/logs/orders-0/${'100'.padStart(20, '0')}.index`;
    const { rows, corruptions } = await dumpBytes(path, entries);
    assert.equal(corruptions, 0);
    assert.deepEqual(rows.slice(1).map(rowAsText), [
      'index offset=105 position=4100',
      'index offset=109 position=8300',
      'unused position=16 bytes=16',
    ]);
    entries.writeUInt32BE(3, 16);
    const broken = await dumpBytes(path, entries);
    assert.equal(broken.corruptions, 1);
    assert.equal(rowsOfKind(broken.rows, 'corruption')[0]?.['position'], 16);

    const times = Buffer.alloc(12);
    times.writeBigInt64BE(1700n, 0);
    times.writeUInt32BE(7, 8);
    const timeindex = await dumpBytes(`/logs/orders-0/${ZEROS}.timeindex`, times);
    assert.equal(rowAsText(timeindex.rows[1]!), 'timeindex timestamp=1700 offset=7');

    const aborted = encodeAborted([{ producerId: 4, firstOffset: 1, lastOffset: 3, lastStableOffset: 4 }]);
    const txnindex = await dumpBytes(`/logs/orders-0/${ZEROS}.txnindex`, aborted);
    assert.equal(
      rowAsText(txnindex.rows[1]!),
      'aborted producerId=4 firstOffset=1 lastOffset=3 lastStableOffset=4',
    );
    assert.equal(
      (await dumpBytes(`/logs/orders-0/${ZEROS}.txnindex`, aborted.subarray(0, 30))).corruptions,
      1,
    );
  });

  it('prints producers, epochs, offsets and ids', async () => {
    const producers = new ProducerStateManager();
    producers.replay(
      { producerId: 7, producerEpoch: 1, baseSequence: 0, lastOffsetDelta: 2 } as never,
      10,
      99,
      99,
    );
    const content = encodeProducerSnapshot(producers)!;
    const { rows, corruptions } = await dumpBytes(`/logs/orders-0/${ZEROS}.snapshot`, content);
    assert.equal(corruptions, 0);
    assert.deepEqual(
      [rows[1]?.['producerId'], rows[1]?.['epoch'], rows[1]?.['lastSequence'], rows[1]?.['lastOffset']],
      [7, 1, 2, 12],
    );
    content[20]! ^= 1;
    assert.equal((await dumpBytes(`/logs/orders-0/${ZEROS}.snapshot`, content)).corruptions, 1);

    const text = async (name: string, content: string): Promise<string[]> =>
      (await dumpBytes(`/logs/${name}`, Buffer.from(content))).rows.slice(1).map(rowAsText);
    assert.deepEqual(await text('orders-0/leader-epoch-checkpoint', '0\n1\n3 20\n'), [
      'epoch epoch=3 startOffset=20',
    ]);
    assert.deepEqual(await text('log-start-offset-checkpoint', '0\n1\norders 0 20\n'), [
      'offset partition=orders-0 offset=20',
    ]);
    assert.deepEqual(await text('orders-0/partition.metadata', `version: 0\ntopic_id: ${'A'.repeat(22)}`), [
      `partition topicId=${'A'.repeat(22)}`,
    ]);
    assert.match((await text('orders-0/leader-epoch-checkpoint', '1\n'))[0]!, /^corruption/);
  });
});

describe("dump of Moldau's own files", () => {
  it('prints the WAL and the checkpoint, and reports a corrupt frame', async () => {
    const fixture = await LocalLogFixture.start();
    const log = await fixture.open(0);
    for (let offset = 0; offset < 9; offset += 3) {
      const bytes = batchAt(offset, 3);
      log.append([{ bytes, baseOffset: offset, lastOffset: offset + 2, leaderEpoch: 0, maxTimestamp: 1 }]);
      await fixture.runFor();
    }
    const path = `${DIRECTORY}/wal/00000001.wal`;
    const { rows, corruptions } = await fixture.run(dump(fixture.disk, path));
    assert.equal(corruptions, 0);
    assert.ok(rowsOfKind(rows, 'frame').length >= 3);
    assert.deepEqual(
      rowsOfKind(rows, 'batches').map((row) => [row['partition'], row['baseOffset'], row['lastOffset']]),
      [
        ['topic-0', 0, 2],
        ['topic-0', 3, 5],
        ['topic-0', 6, 8],
      ],
    );
    assert.equal(rowsOfKind(rows, 'record').length, 9);
    assert.equal(rows.at(-1)?.row, 'end');

    const second = rowsOfKind(rows, 'frame')[1]!['position'] as number;
    const file = await fixture.run(fixture.disk.open(path, { mode: 'write' }));
    await fixture.run(file.write([Uint8Array.of(0xff)], second + 20));
    await fixture.run(file.close());
    const corrupt = await fixture.run(dump(fixture.disk, path));
    assert.equal(corrupt.corruptions, 1);
    assert.equal(rowsOfKind(corrupt.rows, 'corruption')[0]?.['position'], second);
    assert.deepEqual(
      rowsOfKind(corrupt.rows, 'batches').map((row) => row['baseOffset']),
      [0, 6],
    );

    await fixture.run(fixture.store.close());
    const checkpoint = await fixture.run(dump(fixture.disk, `${DIRECTORY}/checkpoint`));
    assert.equal(checkpoint.corruptions, 0);
    assert.equal(rowsOfKind(checkpoint.rows, 'partition')[0]?.['endOffset'], 9);
  });

  it('prints the metadata log and reports a corrupt frame that is followed by valid ones', async () => {
    const disk = new SimulatedDisk();
    const store = await openLocalMetadataStore({ disk, directory: '/metadata' });
    for (const clusterId of ['c']) {
      await store.propose(() => ({ changes: [{ kind: 'cluster-created', clusterId }], response: undefined }));
    }
    await store.propose(() => ({
      changes: [{ kind: 'producer-ids-allocated', next: 1000 }],
      response: undefined,
    }));
    await store.close();
    const path = `/metadata/${ZEROS}.metadata`;
    const { rows, corruptions } = await dump(disk, path);
    assert.equal(corruptions, 0);
    const changes = rowsOfKind(rows, 'changes');
    assert.deepEqual(changes[0]?.['content'], [{ kind: 'cluster-created', clusterId: 'c' }]);
    const file = await disk.open(path, { mode: 'write' });
    await file.write([Uint8Array.of(1)], (changes[0]?.['position'] as number) + 30);
    await file.close();
    assert.equal((await dump(disk, path)).corruptions, 1);
  });
});

describe('dump of arbitrary bytes', () => {
  const names = [
    `orders-0/${ZEROS}.log`,
    `__consumer_offsets-0/${ZEROS}.log`,
    `__transaction_state-0/${ZEROS}.log`,
    `__cluster_metadata-0/${ZEROS}.log`,
    `__cluster_metadata-0/${ZEROS}-0000000001.checkpoint`,
    `orders-0/${ZEROS}.index`,
    `orders-0/${ZEROS}.timeindex`,
    `orders-0/${ZEROS}.txnindex`,
    `orders-0/${ZEROS}.snapshot`,
    'orders-0/leader-epoch-checkpoint',
    'orders-0/partition.metadata',
    'recovery-point-offset-checkpoint',
    'checkpoint',
    'wal/00000001.wal',
    `metadata/${ZEROS}.metadata`,
  ] as const;

  it('produces rows without throwing, for every file type', async () => {
    await fc.assert(
      fc.asyncProperty(fc.constantFrom(...names), fc.uint8Array({ maxLength: 400 }), async (name, bytes) => {
        const { corruptions, rows } = await dumpBytes(`/logs/${name}`, bytes);
        assert.equal(typeof corruptions, 'number');
        assert.equal(rowsOfKind(rows, 'corruption').length, corruptions);
      }),
      { numRuns: 400 },
    );
  });

  it('produces rows for records that have a valid checksum but cannot be decoded', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.constantFrom(...names.slice(0, 5)),
        fc.array(
          fc.record({
            timestamp: fc.nat(),
            key: fc.option(
              fc.uint8Array({ maxLength: 40 }).map((bytes) => Uint8Array.of(0, bytes[0]! % 24, ...bytes)),
            ),
            value: fc.option(
              fc.uint8Array({ maxLength: 60 }).map((bytes) => Uint8Array.of(bytes.length % 5, ...bytes)),
            ),
          }),
          { minLength: 1, maxLength: 5 },
        ),
        async (name, records) => {
          const { corruptions } = await dumpBytes(`/logs/${name}`, buildBatch({ records }));
          assert.equal(corruptions, 0);
        },
      ),
      { numRuns: 300 },
    );
  });

  it('returns undefined for an unknown file name', async () => {
    assert.equal((await dumpBytes('/logs/orders-0/quorum-state', Uint8Array.of(1))).corruptions, undefined);
  });
});
