// Tier: ci, because it starts the CLI many times.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { connect } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { CLI } from '../../test-support/cli-file.ts';
import { EXIT } from '../command/exit-code.ts';

test('undeletes a topic until it is purged', async () => {
  await using broker = await startBroker({ topics: { clicks: {}, orders: {} } });
  const topics = async (line: string): Promise<string> => {
    const args = [CLI, 'topics', ...line.split(' '), '-b', broker.brokers.join()];
    return (await promisify(execFile)(process.execPath, args)).stdout;
  };

  assert.match(await topics('delete clicks orders --yes'), /For 24 h, "moldau topics undelete clicks"/);
  assert.equal(await topics('delete orders --purge --yes'), 'orders deleted\n');
  assert.equal(await topics('list --deleted -q'), 'clicks\n');
  assert.equal(await topics('undelete clicks'), 'clicks undeleted\n');
  await assert.rejects(topics('undelete orders'), { code: EXIT.notFound });

  await using kafka = connect({ brokers: broker.brokers });
  await kafka.producer().send('clicks', { value: 'older', partition: 0 });
  await kafka.admin.groups.alterOffsets('billing', [{ topic: 'clicks', partition: 0, offset: 0 }]);
  await kafka.admin.topics.delete('clicks');
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 1 });
  await kafka.producer().send('clicks', { value: 'newer' });
  assert.match(await topics('undelete clicks'), /receive the newer ones again: billing\n/);
});
