// Mirrors the oldest supported Kafka, which uses ZooKeeper and cannot fetch by topic id.
import assert from 'node:assert/strict';
import { CLEAN_EXIT, eventually } from '@moldau/runtime/test-support';
import { installRelease, kafkaRelease } from '../client/kafka-versions/release.ts';
import { ZookeeperKafka } from '../client/kafka-versions/zookeeper-kafka.ts';
import { awaitCompaction, COMPACTION, compareTopic } from './checks.ts';
import { RunningClients } from './clients/running-clients.ts';
import type { Fixture } from './fixture.ts';
import { WAIT } from './site.ts';

const VERSION = '2.8.2';
const GROUP = 'java-classic-consumer';

export async function oldKafka(fixture: Fixture): Promise<string> {
  const installation = await installRelease(kafkaRelease(VERSION));
  const kafka = await ZookeeperKafka.start(installation, fixture.kafkaDirectory(0));
  fixture.cleanup.defer(() => kafka.stop('SIGKILL'));
  const source = fixture.connect(kafka.bootstrap);
  const { target, processes } = await fixture.startTarget(1);
  await source.admin.topics.create({ topic: 'orders', partitions: 3 });
  await source.admin.topics.create({ topic: 'accounts', partitions: 2, configs: COMPACTION });
  const clients = fixture.cleanup.use(new RunningClients(source.bootstrap, 'orders'));
  const java = await clients.startJava(fixture.directory, ['load', GROUP]);
  await clients.awaitProgress(['load', GROUP]);
  await awaitCompaction(source);
  await target.mirror(['create', 'old', '--from', source.bootstrap]);
  await target.awaitCopy(source, 'orders');
  await processes[0]!.kill();
  await processes[0]!.start();

  await source.admin.topics.create({ topic: 'later', partitions: 1 });
  await source.write('later', ['a', 'b', 'c']);
  await source.admin.topics.addPartitions({ topic: 'later', total: 2 });
  await source.admin.topics.deleteRecords({ topic: 'later', partition: 0, before: 2 });
  await source.admin.configs.alter({ type: 'topic', name: 'later', set: { 'retention.ms': '86400001' } });
  await eventually(async () => assert.deepEqual(await target.offsets('later', 'earliest'), [2, 0]), WAIT);
  await clients.awaitProgress(['load'], 8);
  assert.equal(await java.stop(), CLEAN_EXIT);
  await target.promote('old');

  let equal = 0;
  for (const topic of ['orders', 'accounts', 'later']) {
    equal += (await compareTopic(source, target, topic)).equal.length;
    const [original, copy] = await Promise.all(
      [source, target].map(({ admin }) => admin.topics.describe(topic)),
    );
    assert.equal(copy!.id, original!.id);
  }
  const configs = await target.admin.configs.describe({ type: 'topic', name: 'later' });
  assert.equal(configs.get('retention.ms')?.value, '86400001');
  const [expected, actual] = await Promise.all(
    [source, target].map(
      async ({ admin }) =>
        new Map((await admin.groups.committed(GROUP)).map(({ partition, offset }) => [partition, offset])),
    ),
  );
  assert.equal(expected!.size, 3);
  assert.deepEqual(actual, expected);
  await target.write('later', ['d']);
  assert.deepEqual(
    (await target.records('later')).map(({ offset, value }) => `${offset} ${value}`),
    ['2 c', '3 d'],
  );
  return `Kafka ${VERSION}, ${equal} equal batches`;
}
