import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorName } from '@moldau/protocol';
import { testBatch } from '../../test-support/batches.ts';
import { DIRECTORY, LocalLogFixture, TOPIC_ID } from '../../test-support/storage/local-log-fixture.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { writeCheckpoint } from '../storage/local/checkpoint-file.ts';
import { emptyCheckpoint } from '../storage/local/wal-replay.ts';
import { Partition } from './partition.ts';

test('stores records up to the largest safe offset, and rejects later ones', async () => {
  const fixture = await LocalLogFixture.start();
  const id = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
  const offset = Number.MAX_SAFE_INTEGER - 1;
  const partitions = [{ ...emptyCheckpoint(id), startOffset: offset, endOffset: offset }];
  await fixture.run(
    writeCheckpoint(fixture.disk, DIRECTORY, { walSequence: 1, walEpoch: 1, partitions, removed: [] }),
  );
  await fixture.kill();
  const config = getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, id.topic);
  const partition = new Partition(id, config, fixture.scheduler.clock);
  partition.attach(await fixture.run(fixture.store.open(id, config.log, partition)));
  const results: string[] = [];
  for (const value of ['last', 'too late']) {
    partition.append({
      records: testBatch([value]),
      memory: undefined,
      leaderEpoch: 0,
      owner: results,
      done: ({ error }) => results.push(errorName(error)),
    });
    await fixture.runFor(20);
  }
  assert.deepEqual(results, ['NONE', 'INVALID_RECORD']);
  await fixture.powerCut();
  assert.equal((await fixture.open()).endOffset, Number.MAX_SAFE_INTEGER);
});
