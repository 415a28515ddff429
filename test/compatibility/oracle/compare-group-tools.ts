// Runs kafka-consumer-groups, kafka-share-groups and kafka-streams-groups with all their options against a
// new Apache Kafka and a new Moldau, and compares the output.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import type { StructValue } from '@moldau/protocol/test-support';
import { WireClient } from '../../harness/wire-client.ts';
import { pollUntil } from '../../harness/wait.ts';
import { JavaTools } from '../interop/java/tools.ts';
import { requestByName } from './request-by-name.ts';
import {
  type Comparison,
  type Resources,
  startKafkaServer,
  startMoldauServer,
  waitUntilIdle,
} from './servers.ts';
import { list } from './steps/requests.ts';

const HEARTBEAT_INTERVAL_MS = 1500;
const TOPIC = 'orders';

type Tool = 'groups' | 'shares' | 'streams';

/** The API and the join fields of each group type. */
const KINDS: Readonly<Record<Tool, { readonly api: string; readonly joinFields: Record<string, unknown> }>> =
  {
    groups: {
      api: 'ConsumerGroupHeartbeat',
      joinFields: { rebalanceTimeoutMs: 60_000, subscribedTopicNames: [TOPIC], topicPartitions: [] },
    },
    shares: { api: 'ShareGroupHeartbeat', joinFields: { subscribedTopicNames: [TOPIC] } },
    streams: {
      api: 'StreamsGroupHeartbeat',
      joinFields: {
        rebalanceTimeoutMs: 60_000,
        topology: { epoch: 0, subtopologies: [{ subtopologyId: '0', sourceTopics: [TOPIC] }] },
        processId: 'process',
        clientTags: [],
        activeTasks: [],
        standbyTasks: [],
        warmupTasks: [],
      },
    },
  };

const RESETS = [
  ['--to-earliest'],
  ['--to-latest'],
  ['--to-datetime', '2020-01-01T00:00:00.000'],
  ['--to-datetime', '2100-01-01T00:00:00.000'],
];
/** Share groups do not support these. */
const MORE_RESETS = [
  ['--to-offset', '1'],
  ['--to-offset', '99'],
  ['--shift-by', '1'],
  ['--shift-by', '-5'],
  ['--by-duration', 'P1D'],
  ['--to-current'],
];

export async function compareGroupTools(resources: Resources): ReturnType<Comparison> {
  const offsetsFile = join(resources.scratchDirectory(), 'offsets.csv');
  writeFileSync(offsetsFile, `${TOPIC},0,1\n${TOPIC},1,2\n`);
  const [kafka, moldau] = [await startKafkaServer(resources), await startMoldauServer(resources)];
  const [theirs, ours] = await Promise.all([prepare(resources, kafka), prepare(resources, moldau)]);
  const violations = [];
  let count = 0;
  for (const tool of ['groups', 'shares', 'streams'] as const)
    for (const args of createCommands(tool, offsetsFile)) {
      const [expected, actual] = await Promise.all([runTool(theirs, tool, args), runTool(ours, tool, args)]);
      const name = `${tool} ${args.join(' ').replace(offsetsFile, 'FILE')}`;
      if (expected !== actual) violations.push(`${name}: Kafka:\n${expected}\nMoldau:\n${actual}`);
      count++;
    }
  return { summary: `${count} commands`, violations };
}

/** Returns the commands to run. Order matters, because the last ones delete the groups. */
function createCommands(tool: Tool, offsetsFile: string): string[][] {
  const [live, left, none] = [`${tool}-live`, `${tool}-left`, `${tool}-none`];
  const topic = tool === 'streams' ? '--input-topic' : '--topic';
  const allTopics = tool === 'streams' ? '--all-input-topics' : '--all-topics';
  const reset = ['--reset-offsets', '--group', left];
  const resets = tool === 'shares' ? RESETS : [...RESETS, ...MORE_RESETS, ['--from-file', offsetsFile]];
  const views = [[], ['--offsets'], ['--members'], ['--state']];
  return [
    ['--list'],
    ['--list', '--state'],
    ['--list', '--state', 'Empty'],
    ['--list', '--state', 'nonsense'],
    ...(tool === 'groups'
      ? [
          ['--list', '--type'],
          ['--list', '--type', 'consumer'],
          ['--validate-regex', 'or(d'],
        ]
      : []),
    ...[live, left, none].flatMap((group) =>
      views.flatMap((view) => [
        ['--describe', '--group', group, ...view],
        ['--describe', '--group', group, ...view, '--verbose'],
      ]),
    ),
    ['--describe', '--all-groups', '--timeout', '90000'],
    ['--describe', '--all-groups', '--members'],
    ...resets.flatMap((strategy) => {
      const scope = strategy[0] === '--from-file' ? [] : [topic, TOPIC];
      return [
        [...reset, ...scope, ...strategy, '--dry-run'],
        [...reset, ...scope, ...strategy, '--execute'],
      ];
    }),
    [...reset, allTopics, '--to-earliest', '--dry-run'],
    [...reset, topic, `${TOPIC}:0,2`, '--to-latest', '--execute'],
    [...reset, topic, 'no-such-topic', '--to-latest', '--execute'],
    ...(tool === 'shares' ? [] : [[...reset, topic, TOPIC, '--to-latest', '--dry-run', '--export']]),
    ['--reset-offsets', '--group', live, topic, TOPIC, '--to-latest', '--execute'],
    ['--reset-offsets', '--group', none, topic, TOPIC, '--to-latest', '--dry-run'],
    ['--delete-offsets', '--group', left, topic, TOPIC],
    ['--delete-offsets', '--group', left, topic, 'no-such-topic'],
    ['--delete-offsets', '--group', live, topic, TOPIC],
    ['--describe', '--group', left],
    ['--delete', '--group', live],
    ['--delete', '--group', left],
    ['--delete', '--group', none],
    ['--list'],
  ];
}

/** For each group type, creates one group with a member and one whose member has left. */
async function createGroups({ cleanup }: Resources, address: string): Promise<void> {
  await using client = connect({ brokers: [address] });
  await client.admin.topics.create({ topic: TOPIC, partitions: 3 });
  const records = Array.from({ length: 9 }, (_, at) => ({ partition: at % 3, value: 'x' }));
  await client.producer().sendMany(TOPIC, records);
  // Looking up a coordinator creates `__consumer_offsets`. GROUP_ID_NOT_FOUND shows that the coordinator is
  // ready.
  await pollUntil(
    'a coordinator',
    () => client.admin.groups.describe(['any']),
    ([response]) => response?.error?.code === 'GROUP_ID_NOT_FOUND' || response?.error === undefined,
  );
  const connection = cleanup.use(await WireClient.open(Number(address.split(':')[1])));
  for (const tool of ['groups', 'shares', 'streams'] as const)
    for (const state of ['live', 'left']) {
      const { api, joinFields } = KINDS[tool];
      let memberEpoch = 0;
      let isAssigned = false;
      const heartbeat = async (epoch = memberEpoch, more = {}): Promise<void> => {
        const fields = { groupId: `${tool}-${state}`, memberId: 'member', memberEpoch: epoch, ...more };
        const response = await requestByName(connection, api, fields);
        assert.equal(response['errorCode'], 0, `${api}: ${String(response['errorMessage'])}`);
        memberEpoch = response['memberEpoch'] as number;
        const assignment = response['assignment'] as StructValue | null | undefined;
        isAssigned ||= list(assignment?.['topicPartitions'] ?? response['activeTasks'] ?? []).length > 0;
      };
      await heartbeat(0, joinFields);
      await pollUntil('an assignment', heartbeat, () => isAssigned);
      await waitUntilIdle();
      if (state === 'left') await heartbeat(-1);
      else cleanup.use(setInterval(() => void heartbeat(), HEARTBEAT_INTERVAL_MS));
    }
}

/** Normalizes broker addresses, column widths and line order. */
const comparable = (text: string): string =>
  text
    .replaceAll(/127\.0\.0\.1:\d+(\s+\(\d+\))?/g, 'BROKER')
    .split('\n')
    .map((line) => line.trim().replaceAll(/\s+/g, ' '))
    .filter((line) => line !== '' && !line.startsWith('at '))
    .toSorted()
    .join('\n');

async function runTool(tools: JavaTools, tool: Tool, args: readonly string[]): Promise<string> {
  try {
    return comparable(await tools.run(tool, args));
  } catch (error) {
    return comparable((error as Error).message);
  }
}

async function prepare(resources: Resources, address: string): Promise<JavaTools> {
  await createGroups(resources, address);
  return resources.cleanup.adopt(await JavaTools.install(address), (tools) => tools.close());
}
