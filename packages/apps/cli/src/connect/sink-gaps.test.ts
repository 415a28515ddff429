// Tier: ci, because it starts the CLI several times.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { SinkListTopic } from '@moldau/connect/inspect';
import { toSinkListRecord } from '@moldau/protocol/records/sink-list';
import { startBroker } from '@moldau/testing';
import { CLI } from '../../test-support/cli-file.ts';
import { EXIT } from '../command/exit-code.ts';

test('accepts the gaps of a sink and releases it, without a worker', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  const moldau = (...args: string[]) =>
    new Promise<string>((resolve) =>
      execFile(process.execPath, [CLI, 'connect', ...args, '-b', broker.brokers.join()], (error, out, err) =>
        resolve(`${error?.code ?? 0} ${out}${err}`),
      ),
    );
  const topic = new SinkListTopic(kafka, new AbortController().signal);
  const place = { topic: 'orders', topicId: '', partition: 0, start: 4, end: 7 };
  await topic.write(
    ['hook', 'index'].map((connector) => toSinkListRecord({ group: 'g', connector, ...place })),
  );
  const listStarts = async () =>
    (await topic.read()).gaps.map(({ connector, start }) => `${connector} ${start}`);

  assert.equal(await moldau('accept-gaps', 'hook'), '0 accepted offsets 4 to 6 of orders-0\n');
  assert.deepEqual(await listStarts(), ['hook 7', 'index 4']);
  assert.equal(await moldau('release', 'hook', '--yes'), '0 hook released\n');
  assert.deepEqual(await listStarts(), ['index 4']);
  assert.match(
    await moldau('accept-gaps', 'hook'),
    new RegExp(`^${EXIT.notFound} .*no record of a sink hook`),
  );
});
