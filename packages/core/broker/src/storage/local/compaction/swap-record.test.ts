import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { SimulatedDisk } from '@moldau/runtime/simulated';
import { writeFileUnsynced } from '@moldau/runtime';

import { COMPACTED, readContent } from '../../../../test-support/storage/compaction-fixture.ts';
import { createCompactedLog } from '../../../../test-support/storage/local-log-fixture.ts';
import { offsetName } from '../partition/partition-files.ts';
import { encodeSwapRecord, finishSwaps, type SwapRecord } from './swap-record.ts';

const RECORD: SwapRecord = { base: 0, end: 30, bytes: 3, files: ['.log', '.txnindex'] };
const OTHERS = ['30.log', '30.index', '10.snapshot', '30.snapshot'];

/** Creates 3-byte files from short names, such as `10.log` for `00000000000000000010.log`. */
async function createPartitionFiles(
  names: readonly string[],
  record: Uint8Array | undefined,
): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/p');
  for (const name of names) await writeFileUnsynced(disk, `/p/${fullName(name)}`, Buffer.from('abc'));
  if (record !== undefined) await writeFileUnsynced(disk, `/p/${fullName('0.swap')}`, record);
  return disk;
}

function fullName(name: string): string {
  const dot = name.indexOf('.');
  return offsetName(Number(name.slice(0, dot))) + name.slice(dot);
}

async function listShortNames(disk: SimulatedDisk): Promise<string[]> {
  const names = (await disk.list('/p')).map(({ name }) => Number(name.slice(0, 20)) + name.slice(20));
  return names.sort();
}

describe('finishSwaps', () => {
  it('deletes temporary files if there is no swap file', async () => {
    const old = ['0.log', '0.index', '10.log', ...OTHERS];
    const disk = await createPartitionFiles(
      [...old, '0.log.cleaned', '0.index.cleaned', '0.swap.tmp'],
      undefined,
    );
    await finishSwaps(disk, '/p');
    assert.deepEqual(await listShortNames(disk), old.sort());
  });

  it('finishes a swap that was interrupted at any step', async () => {
    const expected = ['0.log', '0.txnindex', ...OTHERS].sort();
    for (const names of [
      ['0.log', '0.txnindex', '10.log', '20.log', '20.timeindex', '0.log.cleaned', '0.txnindex.cleaned'],
      ['0.log.1.deleted', '10.log', '0.log.cleaned', '0.txnindex'],
      ['0.log', '0.txnindex', '20.log'],
      ['0.log', '0.txnindex'],
    ]) {
      const disk = await createPartitionFiles([...names, ...OTHERS], encodeSwapRecord(RECORD));
      await finishSwaps(disk, '/p');
      assert.deepEqual(
        (await listShortNames(disk)).filter((name) => !name.endsWith('deleted')),
        expected,
        names.join(),
      );
    }
  });

  it('deletes the transaction index if the new segment has none', async () => {
    const disk = await createPartitionFiles(
      ['0.log', '0.txnindex', '0.log.cleaned'],
      encodeSwapRecord({ ...RECORD, files: ['.log'] }),
    );
    await finishSwaps(disk, '/p');
    assert.deepEqual(await listShortNames(disk), ['0.log']);
  });

  it('changes nothing if the swap file is corrupt or does not match the new segment', async () => {
    const names = ['0.log', '10.log', '20.log'];
    for (const record of [
      Buffer.from('{"base"'),
      encodeSwapRecord({ ...RECORD, base: 10 }),
      encodeSwapRecord({ ...RECORD, bytes: 4 }),
    ]) {
      const disk = await createPartitionFiles(names, record);
      await assert.rejects(finishSwaps(disk, '/p'), { name: 'LogError', code: 'CORRUPT' });
      assert.deepEqual(await listShortNames(disk), [...names, '0.swap'].sort());
    }
  });
});

it('a swap file that a killed process has removed does not return during the next compaction', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const { fixture, writer } = await createCompactedLog(COMPACTED, seed);
    for (let i = 0; i < 60; i++) writer.write({ records: [[`k${i % 3}`, 'v'.repeat(50)]] });
    await fixture.runFor(20);
    const removed = new Promise<void>((resolve) => {
      fixture.disk.faults.at(/remove.*\.swap$/, 0, () => {
        resolve(fixture.stallAt(/^metadata sync .*topic-0$/));
        return 0;
      });
    });
    await fixture.run(Promise.race([removed, writer.log.compact(0)]));
    await fixture.kill();
    const log = await fixture.open(0, COMPACTED);
    await fixture.run(Promise.race([fixture.stallAt(/write.*\.log\.cleaned$/), log.compact(0)]));
    await fixture.powerCut();
    const { committed } = await readContent(fixture, await fixture.open(0, COMPACTED));
    assert.equal(committed.at(-1)?.offset, 59, `seed ${seed}`);
  }
});
