// Runs all rounds of the ACL comparison against one server and collects the responses.
//
//   prepare      with full access: create topics, groups, transactions, and ACLs for the administrator
//   (restart)    from here on, anything that no ACL allows is denied
//   runRounds    for each round: create its ACLs, send every request as the client, delete the ACLs
//
// The administrator and the client are both `User:ANONYMOUS` and differ only by source address. The
// comparison therefore needs no authentication.
import assert from 'node:assert/strict';
import { PermissionType, ResourceType } from '@moldau/protocol/acls';
import type { StructValue } from '@moldau/protocol/test-support';
import { uuidToString } from '@moldau/protocol';
import { normalizedFields } from '../compare.ts';
import type { RecordedResponses } from '../recorded-responses.ts';
import { list } from '../steps/requests.ts';
import {
  DELETABLE_TOPICS,
  GROUPS,
  REQUESTS,
  TOPICS,
  TRANSACTIONAL_IDS,
  type RequestSpec,
  type ServerIds,
} from './requests.ts';
import { type Acl, ANY_ACL, ROUNDS } from './rounds.ts';

export interface Server {
  /** The source addresses of the administrator and the client, as used in ACLs. */
  readonly hosts: { readonly admin: string; readonly client: string };
  /** Sends a request. Returns the response, or an object with the error message if there is none. */
  send(
    role: 'admin' | 'client',
    api: string,
    version: number,
    fields: Record<string, unknown>,
  ): Promise<StructValue>;
  /** Waits until earlier changes have propagated. */
  awaitPropagation(): Promise<void>;
}

const requestName = ({ api, version, variant }: RequestSpec): string =>
  [api, version, ...(variant === undefined ? [] : [variant])].join(' ');

const ALL = 2;
const LITERAL = 3;
/** The maximum transaction timeout. */
const TRANSACTION_TIMEOUT_MS = 900_000;

/** Transient errors: the coordinator or topic is not available yet, or the server is busy. */
const TRANSIENT_ERRORS = /"(?:partitionE|e)rrorCode":(?:3|5|7|14|15|16|51)\b/;

/** @param isSupported returns whether the server implements the API */
export async function runRounds(
  server: Server,
  isSupported: (api: string) => boolean,
): Promise<RecordedResponses> {
  const responses: RecordedResponses = new Map();
  const { client } = server.hosts;
  const supported = REQUESTS.filter(({ api }) => isSupported(api));
  for (const { name, acls } of ROUNDS) {
    await createTopics(server, DELETABLE_TOPICS);
    if (acls.length > 0) await createAcls(server, client, acls);
    await waitForAclCount(server, client, acls.length);
    const ids = await fetchServerIds(server);
    for (const request of supported) {
      const response = await requestAsClient(server, request, ids);
      const byRound = responses.get(requestName(request)) ?? new Map<string, ReadonlyMap<string, string>>();
      responses.set(requestName(request), byRound.set(name, comparableFields(response, ids)));
    }
    await deleteAcls(server, client);
  }
  return responses;
}

export async function prepare(server: Server): Promise<void> {
  await createTopics(server, TOPICS);
  await server.awaitPropagation();
  for (const groupId of GROUPS) {
    await waitForCoordinator(server, 0, groupId);
    const committed = await retryAsAdmin(server, 'OffsetCommit', 9, {
      groupId,
      generationIdOrMemberEpoch: -1,
      topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, committedOffset: 5 }] })),
    });
    assert.match(committed, /"errorCode":0/);
  }
  for (const id of TRANSACTIONAL_IDS) {
    await waitForCoordinator(server, 1, id);
    await openTransaction(server, id);
  }
  const { topicIds } = await fetchServerIds(server);
  const [shared = new Uint8Array(16)] = topicIds.values();
  await waitForCoordinator(server, 2, `${GROUPS[0]}:${uuidToString(shared)}:0`);
  const { admin } = server.hosts;
  const { TOPIC, GROUP, TRANSACTIONAL_ID, CLUSTER } = ResourceType;
  await createAcls(server, admin, [
    ...[TOPIC, GROUP, TRANSACTIONAL_ID].map((resourceType) => allowAll(resourceType, '*')),
    allowAll(CLUSTER, 'kafka-cluster'),
  ]);
  await server.awaitPropagation();
}

const allowAll = (resourceType: number, resourceName: string): Acl => ({
  resourceType,
  resourceName,
  resourcePatternType: LITERAL,
  operation: ALL,
  permissionType: PermissionType.ALLOW,
});

async function createTopics(server: Server, names: readonly string[]): Promise<void> {
  await server.send('admin', 'CreateTopics', 7, {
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

/** Retries until the response has no transient error. Coordinators take a while to load. */
async function retryAsAdmin(
  server: Server,
  api: string,
  version: number,
  fields: Record<string, unknown>,
): Promise<string> {
  for (let attempt = 0; attempt < 50; attempt += 1) {
    const text = toJson(await server.send('admin', api, version, fields));
    if (!TRANSIENT_ERRORS.test(text) && !text.startsWith('{"noResponse"')) return text;
    await server.awaitPropagation();
  }
  throw new Error(`${api} still fails after 50 attempts`);
}

const toJson = (response: StructValue): string =>
  JSON.stringify(response, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value));

async function waitForCoordinator(server: Server, keyType: number, key: string): Promise<void> {
  await retryAsAdmin(server, 'FindCoordinator', 6, { keyType, coordinatorKeys: [key] });
}

/** Opens a transaction with both topics, so that responses show which of them the client may see. */
async function openTransaction(server: Server, id: string): Promise<void> {
  const begin = { transactionalId: id, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS };
  await retryAsAdmin(server, 'InitProducerId', 5, begin);
  const producer = await server.send('admin', 'InitProducerId', 5, begin);
  await retryAsAdmin(server, 'AddPartitionsToTxn', 3, {
    v3AndBelowTransactionalId: id,
    v3AndBelowProducerId: producer['producerId'],
    v3AndBelowProducerEpoch: producer['producerEpoch'],
    v3AndBelowTopics: TOPICS.map((name) => ({ name, partitions: [0] })),
  });
}

async function createAcls(server: Server, host: string, acls: readonly Acl[]): Promise<void> {
  const { results } = await server.send('admin', 'CreateAcls', 3, {
    creations: acls.map((acl) => ({ ...acl, principal: 'User:ANONYMOUS', host })),
  });
  assert.ok(
    list(results).every(({ errorCode }) => errorCode === 0),
    toJson({ results }),
  );
}

async function deleteAcls(server: Server, host: string): Promise<void> {
  await server.send('admin', 'DeleteAcls', 3, { filters: [{ ...ANY_ACL, hostFilter: host }] });
}

async function fetchServerIds(server: Server): Promise<ServerIds> {
  const all = [...TOPICS, ...DELETABLE_TOPICS].map((name) => ({ name }));
  await retryAsAdmin(server, 'Metadata', 12, { topics: all });
  const { topics, brokers } = await server.send('admin', 'Metadata', 12, { topics: all });
  return {
    topicIds: new Map(list(topics).map(({ name, topicId }) => [name as string, topicId as Uint8Array])),
    brokerId: list(brokers)[0]?.['nodeId'] as number,
  };
}

/** Waits until the server reports `count` ACLs for the host. */
async function waitForAclCount(server: Server, host: string, count: number): Promise<void> {
  for (let attempt = 0; attempt < 50; attempt += 1) {
    const { resources } = await server.send('admin', 'DescribeAcls', 3, { ...ANY_ACL, hostFilter: host });
    const known = list(resources ?? []).reduce((sum, { acls }) => sum + list(acls).length, 0);
    if (resources !== undefined && known === count) return;
    await server.awaitPropagation();
  }
  throw new Error('the ACLs did not propagate');
}

/** Retries while the server is busy. */
async function requestAsClient(server: Server, request: RequestSpec, ids: ServerIds): Promise<StructValue> {
  const { api, version, fields } = request;
  for (let attempt = 0; ; attempt += 1) {
    const response = await server.send('client', api, version, fields(ids));
    if (attempt === 3 || !BUSY.test(toJson(response))) return response;
    await server.awaitPropagation();
  }
}

const BUSY = /"(?:partitionE|e)rrorCode":(?:7|14|15|16)\b|"noResponse"/;

/** Fields that change from round to round regardless of the ACLs. */
const VOLATILE_FIELDS =
  /(?:^|\.)(?:baseOffset|highWatermark|lastStableOffset|endOffset|producerEpoch|transactionStartTimeMs|finalizedFeaturesEpoch|records|leaderEpoch|throttleTimeMs|logEndOffset|abortedTransactions.*)$/;

function comparableFields(response: StructValue, ids: ServerIds): ReadonlyMap<string, string> {
  return new Map(
    [...normalizedFields(withNames(response, ids))].filter(([path]) => !VOLATILE_FIELDS.test(path)),
  );
}

/** Replaces server-specific topic IDs with topic names, which also serve as the sort key of list elements. */
function withNames(value: unknown, ids: ServerIds): unknown {
  if (Array.isArray(value)) return value.map((item) => withNames(item, ids));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const named = Object.entries(value).map(([field, item]): [string, unknown] =>
    field === 'topicId' ? ['key', idName(item as Uint8Array, ids)] : [field, withNames(item, ids)],
  );
  return Object.fromEntries(named);
}

function idName(id: Uint8Array, { topicIds }: ServerIds): string {
  const known = [...topicIds].find(([, each]) => Buffer.compare(each, id) === 0)?.[0];
  return `id of ${known ?? (id.every((byte) => byte === 0) ? 'none' : 'something')}`;
}
