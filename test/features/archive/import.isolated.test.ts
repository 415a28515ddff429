// Tier: ci, because it runs a broker and the CLI as processes.
//
// Runs the import of docs/guides/connect/archive.md on files that an earlier release has begun, while the
// topic still has their newest records.

import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startConnectors } from '@moldau/connect';
import { readEarlierExport } from '@moldau/connect/test-support';
import { eventually } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { guideBlock } from '../../harness/guides/guide-blocks.ts';
import { readArchive } from '../../harness/guides/read-archive.ts';
import { runCommands } from '../client/docs/commands.ts';

test("the guide's command adds the expired records of the files to the archive, once", async () => {
  using temporary = mkdtempDisposableSync(join(tmpdir(), 'moldau import '));
  const directory = temporary.path;
  for (const [path, content] of readEarlierExport('ab9632bdd first')) {
    mkdirSync(dirname(join(directory, 'export', path)), { recursive: true });
    writeFileSync(join(directory, 'export', path), content);
  }
  await using broker = await startBroker({
    topics: { clicks: { partitions: 1, configs: { 'retention.ms': -1 } } },
  });
  const { brokers } = broker;
  await using kafka = connect({ brokers });
  const values = [1, 2, 3, 4, 5, 6, 7, 8].map((n) => `{"n":${n}}`);
  // The first four batches equal those that the export has read. The others leave gaps between the offsets.
  const producer = kafka.producer();
  for (const value of values.slice(0, 4)) await producer.send('clicks', { value, timestamp: 1 });
  const transactional = kafka.producer({ transactionalId: 'shop' });
  for (const value of values.slice(4)) await transactional.transaction((tx) => tx.send('clicks', { value }));

  const runSink = async (config: object, records: number): Promise<void> => {
    const connectors = { [`sink-${records}`]: { topics: 'clicks', ...config } };
    await using running = await startConnectors({ kafka, connectors });
    await eventually(async () => assert.equal(running.status.connectors[0]!.records, records));
  };
  const url = join(directory, 'archive');
  await runSink(
    { 'connector.class': 'files', directory: join(directory, 'export'), 'format.class': 'parquet' },
    8,
  );
  await kafka.admin.topics.deleteRecords({ topic: 'clicks', partition: 0, before: 8 });
  await runSink({ 'connector.class': 'archive', url }, 2);

  const command = guideBlock('connect/archive.md', 'sh', 'archive import');
  const count = `moldau sql -o csv "select count(*), sum(n) from archive(clicks, './archive')"`;
  const output = await runCommands(`${command}\n${command}\n${count}`, { directory, brokers });
  assert.match(output, /^6 records imported[^]*^0 records imported[^]*^8,36$/m);
  assert.deepEqual(await readArchive(url, 'clicks'), values);
});
