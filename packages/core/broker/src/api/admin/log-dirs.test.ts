import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  newAlterReplicaLogDir,
  newAlterReplicaLogDirsRequest,
  newAlterReplicaLogDirTopic,
  type AlterReplicaLogDirsResponse,
} from '@moldau/protocol/messages/alter-replica-log-dirs';
import { alterReplicaLogDirs } from './log-dirs.ts';
import type { RequestContext, BrokerContext } from '../context.ts';

const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index);

/** Runs the handler. Returns its results and how often it offered to yield. */
async function alterLogDirs(topics: { readonly name: string; readonly partitions: number[] }[]) {
  const connection = {};
  let pauses = 0;
  const broker = {
    access: { enabled: false },
    logDir: '/data',
    scheduler: {
      yieldIfNeeded(owner: object) {
        assert.equal(owner, connection);
        pauses += 1;
      },
    },
  } as unknown as BrokerContext;
  const request = newAlterReplicaLogDirsRequest({
    dirs: [
      newAlterReplicaLogDir({
        path: '/none',
        topics: topics.map((topic) => newAlterReplicaLogDirTopic(topic)),
      }),
    ],
  });
  const response = await alterReplicaLogDirs.handle(broker, { connection } as RequestContext, request);
  return { pauses, results: (response as AlterReplicaLogDirsResponse).results };
}

test('yields while handling many topics', async () => {
  const { pauses, results } = await alterLogDirs(
    range(5000).map((index) => ({ name: `t${index}`, partitions: [0] })),
  );
  assert.equal(results.length, 5000);
  assert.ok(pauses >= 20, `${pauses} pauses`);
});

test('yields while handling many partitions of one topic', async () => {
  const { pauses, results } = await alterLogDirs([{ name: 't', partitions: range(10_000) }]);
  assert.deepEqual(
    results.map(({ partitions }) => partitions.length),
    [10_000],
  );
  assert.ok(pauses >= 20, `${pauses} pauses`);
});
