// Kafka compacts the last copied batch while the target is down. The mirror must continue, unless Kafka has
// also lost that batch. Each letter is the key of a record.
//
//   copy       [ a b ][ c d ]
//   partial    [ a b ][   d ][ c ]
//   replaced   [ a b ]       [ c d ]
//   restored   [ a b ]       [ x y ]      the lost offsets were written again, and compacted away
import assert from 'node:assert/strict';
import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@moldau/runtime/test-support';
import { COMPACTION, compareTopic } from './checks.ts';
import type { Fixture } from './fixture.ts';
import { WAIT } from './site.ts';

const LATER_BATCHES = { partial: ['c'], replaced: ['cd'], restored: ['xy', 'xy'] };
const TOPICS = Object.keys(LATER_BATCHES);

export async function compaction(fixture: Fixture): Promise<void> {
  const { source, node: kafka, logDir } = await fixture.useSharedKafka();
  const { target, processes } = await fixture.startTarget(1);
  const moldau = processes[0]!;
  const write = async (topic: string, keys: string): Promise<void> => {
    // Kafka would keep the header of an idempotent producer's last batch.
    await using producer = source.kafka.producer({ idempotent: false, compression: 'gzip' });
    await Promise.all(keys.split('').map((key) => producer.send(topic, { key, value: key })));
  };
  const configs = { 'cleanup.policy': 'compact' };
  (await source.admin.topics.create(TOPICS.map((topic) => ({ topic, partitions: 1, configs })))).orThrow();
  for (const topic of TOPICS) for (const keys of ['ab', 'cd']) await write(topic, keys);
  await target.mirror(['create', 'old', '--from', source.bootstrap]);
  for (const topic of TOPICS) await target.awaitCopy(source, topic);
  const batches = await source.batches('restored', 0, 0);
  assert.equal(batches.length, 2);
  await moldau.kill();
  await kafka.kill();
  truncateSync(join(logDir, 'restored-0', `${'0'.repeat(20)}.log`), batches[0]!.length);
  await kafka.start();
  for (const [topic, later] of Object.entries(LATER_BATCHES)) {
    for (const keys of later) await write(topic, keys);
    await source.admin.configs.alter({ type: 'topic', name: topic, set: COMPACTION });
  }
  await eventually(async () => {
    // Only an append starts a new segment.
    for (const topic of TOPICS) await write(topic, 'z');
    for (const topic of TOPICS)
      assert(
        (await source.records(topic)).every(({ offset }) => offset !== 2),
        topic,
      );
  }, WAIT);
  await moldau.start();

  await eventually(async () => {
    const { topics } = await target.status('old');
    const states = Object.fromEntries(topics.map(({ name, partitions }) => [name, partitions[0]!.state]));
    assert.deepEqual(states, { partial: 'running', replaced: 'running', restored: 'diverged' });
  }, WAIT);
  for (const topic of ['partial', 'replaced']) {
    await target.awaitCopy(source, topic);
    await compareTopic(source, target, topic);
  }
}
