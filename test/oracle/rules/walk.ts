// Runs all rounds of the ACL comparison against one server and collects the responses.
//
//   prepare      with full access: create topics, groups, transactions, and ACLs for the administrator
//   (restart)    from here on, anything that no ACL allows is denied
//   runRounds    for each round: create its ACLs, send every request as the client, delete the ACLs
//
// The administrator and the client are both `User:ANONYMOUS` and differ only by source address. The
// comparison therefore needs no authentication.
import assert from 'node:assert/strict';
import { PermissionType, ResourceType } from '@moldau/broker/image/acl-binding.ts';
import type { StructValue } from '../../../packages/protocol/gen/interpreter.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import { fieldsOf } from '../compare.ts';
import type { Answers } from '../kept-answers.ts';
import { list } from '../steps/requests.ts';
import {
  DOOMED_TOPICS,
  GROUPS,
  REQUESTS,
  TOPICS,
  TRANSACTIONAL_IDS,
  type Asked,
  type Subjects,
} from './requests.ts';
import { ROUNDS, type Rule } from './rounds.ts';

export interface Server {
  /** The source addresses of the administrator and the client, as used in ACLs. */
  readonly hosts: { readonly admin: string; readonly client: string };
  /** Sends a request. Returns the response, or an object with the error message if there is none. */
  ask(
    who: 'admin' | 'client',
    api: string,
    version: number,
    fields: Record<string, unknown>,
  ): Promise<StructValue>;
  /** Waits until earlier changes have propagated. */
  settle(): Promise<void>;
}

export const nameOf = ({ api, version, what }: Asked): string =>
  [api, version, ...(what === undefined ? [] : [what])].join(' ');

const ALL = 2;
const LITERAL = 3;
/** The maximum transaction timeout. */
const TRANSACTION_MS = 900_000;

export async function prepare(server: Server): Promise<void> {
  await createTopics(server, TOPICS);
  await server.settle();
  for (const groupId of GROUPS) {
    await coordinated(server, 0, groupId);
    const committed = await untilDone(server, 'OffsetCommit', 9, {
      groupId,
      generationIdOrMemberEpoch: -1,
      topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, committedOffset: 5 }] })),
    });
    assert.match(committed, /"errorCode":0/);
  }
  for (const id of TRANSACTIONAL_IDS) {
    await coordinated(server, 1, id);
    await openTransaction(server, id);
  }
  const { topicIds } = await subjectsOf(server);
  const [shared = new Uint8Array(16)] = topicIds.values();
  await coordinated(server, 2, `${GROUPS[0]}:${uuidToString(shared)}:0`);
  const { admin } = server.hosts;
  const { TOPIC, GROUP, TRANSACTIONAL_ID, CLUSTER } = ResourceType;
  await create(server, admin, [
    ...[TOPIC, GROUP, TRANSACTIONAL_ID].map((resourceType) => everything(resourceType, '*')),
    everything(CLUSTER, 'kafka-cluster'),
  ]);
  await server.settle();
}

const everything = (resourceType: number, resourceName: string): Rule => ({
  resourceType,
  resourceName,
  resourcePatternType: LITERAL,
  operation: ALL,
  permissionType: PermissionType.ALLOW,
});

async function createTopics(server: Server, names: readonly string[]): Promise<void> {
  await server.ask('admin', 'CreateTopics', 7, {
    timeoutMs: 5000,
    topics: names.map((name) => ({
      name,
      numPartitions: 1,
      replicationFactor: 1,
      // The records have arbitrary timestamps.
      configs: [{ name: 'retention.ms', value: '-1' }],
    })),
  });
}

/** Transient errors: the coordinator or topic is not available yet, or the server is busy. */
const PASSING = /"(?:partitionE|e)rrorCode":(?:3|5|7|14|15|16|51)\b/;

/** Retries until the response has no transient error. Coordinators take a while to load. */
async function untilDone(
  server: Server,
  api: string,
  version: number,
  fields: Record<string, unknown>,
): Promise<string> {
  for (let tries = 0; tries < 50; tries += 1) {
    const text = textOf(await server.ask('admin', api, version, fields));
    if (!PASSING.test(text) && !text.startsWith('{"noResponse"')) return text;
    await server.settle();
  }
  throw new Error(`${api} still fails after 50 attempts`);
}

const textOf = (answer: StructValue): string =>
  JSON.stringify(answer, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value));

async function coordinated(server: Server, keyType: number, key: string): Promise<void> {
  await untilDone(server, 'FindCoordinator', 6, { keyType, coordinatorKeys: [key] });
}

/** Opens a transaction with both topics, so that responses show which of them the client may see. */
async function openTransaction(server: Server, id: string): Promise<void> {
  const begin = { transactionalId: id, transactionTimeoutMs: TRANSACTION_MS };
  await untilDone(server, 'InitProducerId', 5, begin);
  const producer = await server.ask('admin', 'InitProducerId', 5, begin);
  await untilDone(server, 'AddPartitionsToTxn', 3, {
    v3AndBelowTransactionalId: id,
    v3AndBelowProducerId: producer['producerId'],
    v3AndBelowProducerEpoch: producer['producerEpoch'],
    v3AndBelowTopics: TOPICS.map((name) => ({ name, partitions: [0] })),
  });
}

async function create(server: Server, host: string, rules: readonly Rule[]): Promise<void> {
  const { results } = await server.ask('admin', 'CreateAcls', 3, {
    creations: rules.map((rule) => ({ ...rule, principal: 'User:ANONYMOUS', host })),
  });
  assert.ok(
    list(results).every(({ errorCode }) => errorCode === 0),
    textOf({ results }),
  );
}

async function removeRules(server: Server, host: string): Promise<void> {
  await server.ask('admin', 'DeleteAcls', 3, {
    filters: [
      {
        resourceTypeFilter: 1,
        resourceNameFilter: null,
        patternTypeFilter: 1,
        principalFilter: null,
        hostFilter: host,
        operation: 1,
        permissionType: 1,
      },
    ],
  });
}

async function subjectsOf(server: Server): Promise<Subjects> {
  const all = [...TOPICS, ...DOOMED_TOPICS].map((name) => ({ name }));
  await untilDone(server, 'Metadata', 12, { topics: all });
  const { topics, brokers } = await server.ask('admin', 'Metadata', 12, { topics: all });
  return {
    topicIds: new Map(list(topics).map(({ name, topicId }) => [name as string, topicId as Uint8Array])),
    brokerId: list(brokers)[0]?.['nodeId'] as number,
  };
}

/** Waits until the server reports `count` ACLs for the host. */
async function rulesCount(server: Server, host: string, count: number): Promise<void> {
  for (let tries = 0; tries < 50; tries += 1) {
    const { resources } = await server.ask('admin', 'DescribeAcls', 3, {
      resourceTypeFilter: 1,
      resourceNameFilter: null,
      patternTypeFilter: 1,
      principalFilter: null,
      hostFilter: host,
      operation: 1,
      permissionType: 1,
    });
    const known = list(resources ?? []).reduce((sum, { acls }) => sum + list(acls).length, 0);
    if (resources !== undefined && known === count) return;
    await server.settle();
  }
  throw new Error('the ACLs did not propagate');
}

/** @param isSupported returns whether the server implements the API */
export async function walk(server: Server, isAnswered: (api: string) => boolean): Promise<Answers> {
  const answers: Answers = new Map();
  const { client } = server.hosts;
  const asked = REQUESTS.filter(({ api }) => isAnswered(api));
  for (const { name, rules } of ROUNDS) {
    await createTopics(server, DOOMED_TOPICS);
    if (rules.length > 0) await create(server, client, rules);
    await rulesCount(server, client, rules.length);
    const subjects = await subjectsOf(server);
    for (const request of asked) {
      const answer = await answerOf(server, request, subjects);
      const byRound = answers.get(nameOf(request)) ?? new Map<string, ReadonlyMap<string, string>>();
      answers.set(nameOf(request), byRound.set(name, whatCounts(answer, subjects)));
    }
    await removeRules(server, client);
  }
  return answers;
}

/** Retries while the server is busy. */
async function answerOf(server: Server, request: Asked, subjects: Subjects): Promise<StructValue> {
  const { api, version, fields } = request;
  for (let tries = 0; ; tries += 1) {
    const answer = await server.ask('client', api, version, fields(subjects));
    if (tries === 3 || !BUSY.test(textOf(answer))) return answer;
    await server.settle();
  }
}

const BUSY = /"(?:partitionE|e)rrorCode":(?:7|14|15|16)\b|"noResponse"/;

/** Fields that change from round to round regardless of the ACLs. */
const MOVING =
  /(?:^|\.)(?:baseOffset|highWatermark|lastStableOffset|endOffset|producerEpoch|transactionStartTimeMs|finalizedFeaturesEpoch|records|leaderEpoch|throttleTimeMs|logEndOffset|abortedTransactions.*)$/;

function whatCounts(answer: StructValue, subjects: Subjects): ReadonlyMap<string, string> {
  return new Map([...fieldsOf(withNames(answer, subjects))].filter(([path]) => !MOVING.test(path)));
}

/** Replaces server-specific topic IDs with topic names, which also serve as the sort key of list elements. */
function withNames(value: unknown, subjects: Subjects): unknown {
  if (Array.isArray(value)) return value.map((item) => withNames(item, subjects));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const named = Object.entries(value).map(([field, item]): [string, unknown] =>
    field === 'topicId' ? ['key', idName(item as Uint8Array, subjects)] : [field, withNames(item, subjects)],
  );
  return Object.fromEntries(named);
}

function idName(id: Uint8Array, { topicIds }: Subjects): string {
  const known = [...topicIds].find(([, each]) => Buffer.compare(each, id) === 0)?.[0];
  return `id of ${known ?? (id.every((byte) => byte === 0) ? 'none' : 'something')}`;
}
