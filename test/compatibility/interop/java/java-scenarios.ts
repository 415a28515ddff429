// Scenarios for Kafka's command-line tools. Each tool uses several APIs, and the scenarios check the output
// that an operator sees.
import assert from 'node:assert/strict';
import type { Scenario, ScenarioContext } from '../client.ts';
import { newTopic, readAll } from '../scenarios.ts';
import { type JavaTools, parseOffsets } from './tools.ts';

/** Records per scenario. The exact number does not matter. */
const COUNT = 500;

export function javaScenarios(tools: JavaTools): readonly Scenario[] {
  return [
    { name: 'kafka-configs, kafka-topics', run: (context) => configs(context, tools) },
    { name: 'kafka-consumer-groups, kafka-get-offsets', run: (context) => groups(context, tools) },
    { name: 'release backoff', moldauOnly: true, run: (context) => releaseBackoff(context, tools) },
  ];
}

/**
 * Alters, describes and deletes a topic config, checks that an invalid value is rejected, describes the
 * broker's configs, and deletes the topic.
 */
async function configs(context: ScenarioContext, tools: JavaTools): Promise<void> {
  const topic = await newTopic(context, 'configured');
  const entity = ['--entity-type', 'topics', '--entity-name', topic];
  await tools.run('configs', ['--alter', ...entity, '--add-config', 'retention.ms=86400000']);
  assert.match(await tools.run('configs', ['--describe', ...entity]), /^ {2}retention\.ms=86400000 /m);
  const described = await tools.run('topics', ['--describe', '--topic', topic]);
  assert.match(described, /Configs: .*retention\.ms=86400000/);

  await assert.rejects(
    tools.run('configs', ['--alter', ...entity, '--add-config', 'retention.ms=soon']),
    /InvalidConfigurationException|Invalid value soon/,
    'a non-numeric value must be rejected',
  );
  await tools.run('configs', ['--alter', ...entity, '--delete-config', 'retention.ms']);
  assert.doesNotMatch(await tools.run('configs', ['--describe', ...entity]), /retention\.ms=/);

  const leader = /Leader: (\d+)/.exec(described)?.[1] ?? '';
  const broker = await tools.run('configs', [
    '--describe',
    '--all',
    '--entity-type',
    'brokers',
    '--entity-name',
    leader,
  ]);
  assert.match(broker, /^ {2}num\.partitions=\d+ /m, "the broker's configs");

  await tools.run('topics', ['--delete', '--topic', topic]);
  const remaining = await tools.run('topics', ['--list', '--exclude-internal']);
  assert.ok(!remaining.split('\n').includes(topic), `${topic} is still listed after its deletion`);
}

/** Lists, describes, resets and deletes a group, and checks the log start and end offsets. */
async function groups(context: ScenarioContext, tools: JavaTools): Promise<void> {
  const { client, uniqueName } = context;
  const topic = await newTopic(context, 'grouped');
  const group = uniqueName('grouped-group');
  await client.produce(topic, 'none', { from: 0, to: COUNT });
  await readAll(context, { topic, group, commits: true }, COUNT);

  const offsets = async (time: string): Promise<Map<number, number>> => {
    return parseOffsets(await tools.run('offsets', ['--topic', topic, '--time', time]));
  };
  const endOffsets = await offsets('latest');
  assert.equal(sum(endOffsets), COUNT, 'sum of the log end offsets');
  assert.deepEqual([...(await offsets('earliest')).values()], [0, 0, 0], 'earliest offsets');
  for (const [partition, offset] of await offsets('max-timestamp')) {
    assert.ok(
      offset < (endOffsets.get(partition) ?? 0),
      `offset of partition ${partition}'s latest timestamp`,
    );
  }

  assert.deepEqual(await client.committed(group, topic), endOffsets, 'committed offsets as described');
  assert.ok((await tools.run('groups', ['--list'])).split('\n').includes(group), 'the group is listed');
  assert.match(await tools.run('groups', ['--describe', '--group', group, '--state']), /\sEmpty\s+0\s*$/m);
  await tools.run('groups', [
    '--group',
    group,
    '--topic',
    topic,
    '--reset-offsets',
    '--to-earliest',
    '--execute',
  ]);
  assert.equal(sum(await client.committed(group, topic)), 0, 'committed offsets after --to-earliest');
  await tools.run('groups', ['--group', group, '--topic', topic, '--delete-offsets']);
  assert.deepEqual(
    (await client.committed(group, topic)).size,
    0,
    'committed offsets after --delete-offsets',
  );
  await tools.run('groups', ['--group', group, '--delete']);
  assert.ok(
    !(await tools.run('groups', ['--list'])).split('\n').includes(group),
    'the group is still listed after its deletion',
  );
}

/** The console share consumer releases a record. Without a backoff, its next run would get that record. */
async function releaseBackoff(context: ScenarioContext, tools: JavaTools): Promise<void> {
  const [topic, group] = [await newTopic(context, 'released'), context.uniqueName('released-group')];
  const configs =
    'share.auto.offset.reset=earliest,share.release.backoff.mode=fixed,share.release.backoff.ms=60000';
  await tools.run('configs', ['--alter', '--group', group, '--add-config', configs]);
  for (const job of ['first', 'second']) {
    await tools.run('producer', ['--topic', topic, '--reader-property', 'parse.key=true'], `key\t${job}\n`);
    const flags = ['--topic', topic, '--group', group, '--release', '--max-messages', '1'];
    assert.deepEqual((await tools.run('shareConsumer', flags)).match(/^(first|second)$/gm), [job]);
  }
}

function sum(offsets: ReadonlyMap<number, number>): number {
  return [...offsets.values()].reduce((total, offset) => total + offset, 0);
}
