// `moldau forget`, for the CLI and the console: stores a request, and describes what happens to each copy of
// a key's records. See docs/decisions/erasure.md.
//
//     archives and search indexes                        the sink erases the records
//     topics, dead letters, the backup or the bucket     they expire
//     anything else                                      it stays, and find-remedy.ts says what to do
//
// Invariant: a copy counts as erased only if every task of its sink says so.

import { ArchiveTable } from '@moldau/archive-format/archive-table';
import { countErasableRows } from '@moldau/archive-format/erase-rows';
import type { TableReader } from '@moldau/archive-format/table-store';
import { type Kafka, KafkaError } from '@moldau/client';
import { hours, minutes, seconds } from '@moldau/primitives';
import { applicationOfTopic, RESTORED_PREFIX } from '@moldau/protocol/reserved-names';
import { findDeletedCopyDelay } from '../runtime/cluster-recovery.ts';
import { defaultDeadLetterTopic, redriveTopic } from '../runtime/dead-letter-topic.ts';
import { consumesTopic } from '../sink/sink-config.ts';
import { digestKey, ErasedKeys, toOriginalTopic } from '../toolkit/erased-keys.ts';
import { countKeys, findUntil, type KeyCount } from './count-keys.ts';
import { ErasureLog, type StoredRequest } from './erasure-log.ts';
import type { ErasureStatus } from './sink-erasures.ts';

interface ForgetOptions {
  readonly kafka: Kafka;
  readonly keys: readonly Uint8Array[];
  readonly topics: readonly string[];
  readonly signal: AbortSignal;
}

/** An entry of the response to `GET /connectors?expand=info&expand=status`. */
export interface ListedConnector {
  readonly info?: { readonly config: Readonly<Record<string, string | undefined>> } | undefined;
  readonly status?: { readonly tasks: readonly ListedTask[] } | undefined;
}

interface ListedTask {
  readonly state: string;
  readonly trace?: string | null | undefined;
  readonly erasures?: ErasureStatus | undefined;
}

interface DescribeOptions extends ForgetOptions {
  readonly connectors: Readonly<Record<string, ListedConnector>>;
  /** Records with a later timestamp are not counted. Default: no limit. */
  readonly untilMs?: number | undefined;
  /** Reads a topic's archive through its connector. */
  readonly openArchive: (topic: string) => Promise<TableReader>;
}

export type CopyKind =
  | 'archive'
  | 'index'
  | 'topic'
  | 'dead-letters'
  | 'backup'
  | 'compacted-topic'
  | 'restored-topic'
  | 'stream-store'
  | 'export'
  | 'webhook'
  | 'sink';

export interface Copy {
  readonly kind: CopyKind;
  /** The topic, the connector or the application. */
  readonly name: string;
  /** The current `index` of a search sink. It does not erase from an earlier one. */
  readonly index?: string | undefined;
  readonly count?: KeyCount | undefined;
  readonly outcome: 'planned' | 'waiting' | 'erased' | 'expires' | 'stays' | 'unknown';
  /** The time from the request's `untilMs` until the last byte is gone, if the sink is not delayed. */
  readonly keptMs?: number | undefined;
  /** Why a sink is waiting, why a copy stays, or why the outcome is unknown. */
  readonly reason?: string | undefined;
}

/** All searches for the keys together. */
const SEARCH_MS = seconds(20);
/** The files of a deleted segment stay for a minute, and the write-ahead log for an hour. */
const DISK_DELAY_MS = hours(1) + minutes(2);
/** An archive's replaced files stay until their snapshots have expired, and a sweep has followed. */
const REPLACED_FILES_MS = hours(2);
const OTHER_SINKS: readonly (readonly [RegExp, CopyKind])[] = [
  [/^webhook$|http/i, 'webhook'],
  [/^(?:files|lines|s3|hdfs)$|s3|hdfs|filestream/i, 'export'],
];

/**
 * Stores the request. The sinks carry it out from then on, also after a crash.
 *
 * @throws KafkaError
 */
export async function forget(options: ForgetOptions): Promise<StoredRequest> {
  const { kafka, keys, topics, signal } = options;
  rejectRestoredTopics(topics);
  const log = new ErasureLog(kafka, signal);
  await log.open();
  const requests = [];
  for (const topic of topics)
    for (const [index, untilMs] of (await findUntil(kafka, topic, keys, signal)).entries())
      requests.push({ topic, key: keys[index]!, untilMs });
  await log.add(requests);
  const stored = combineRequests(log, options);
  if (stored !== undefined) return stored;
  throw new KafkaError('POLICY_VIOLATION', { message: 'the cluster has too many requests to forget a key' });
}

/**
 * Resolves to undefined unless every key has been forgotten in every topic.
 *
 * @throws KafkaError
 */
export async function findRequest(options: ForgetOptions): Promise<StoredRequest | undefined> {
  const log = new ErasureLog(options.kafka, options.signal);
  await log.refresh();
  return combineRequests(log, options);
}

/** Its request would also cover the original, which the user has not named. */
function rejectRestoredTopics(topics: readonly string[]): void {
  const restored = topics.find((topic) => topic !== toOriginalTopic(topic));
  if (restored !== undefined)
    throw new KafkaError('INVALID_TOPIC_EXCEPTION', {
      message: `${restored} is a restored topic. Name ${toOriginalTopic(restored)}, which covers both`,
    });
}

function combineRequests(log: ErasureLog, { keys, topics }: ForgetOptions): StoredRequest | undefined {
  const found = topics.flatMap((topic) => keys.map((key) => log.requests.find(topic, key)));
  if (!found.every((each) => each !== undefined)) return undefined;
  return found.reduce((a, b) => ({
    ...a,
    offset: Math.max(a.offset, b.offset),
    untilMs: Math.max(a.untilMs, b.untilMs),
  }));
}

/**
 * Searches for the keys' records, for at most 20 s. A sink that can erase them has the outcome `planned`.
 *
 * @throws KafkaError, also if a topic is unknown and no connector names it
 */
export async function describeCopies(options: DescribeOptions): Promise<Copy[]> {
  const { kafka, topics, signal } = options;
  rejectRestoredTopics(topics);
  const { clock } = kafka.cluster;
  const timeout = new AbortController();
  const timer = clock.setTimer(SEARCH_MS, () => timeout.abort());
  const search = { ...options, searchSignal: AbortSignal.any([signal, timeout.signal]) };
  try {
    const existing = (await kafka.admin.topics.list({ signal })).map(({ name }) => name);
    const delayMs = await findDeletedCopyDelay(kafka, signal);
    const named = listConnectors(options).flatMap(({ config }) => config['topics']?.split(/\s*,\s*/) ?? []);
    for (const topic of topics)
      await kafka.admin.topics.describe(topic, { signal }).catch((error: unknown) => {
        // A deleted topic can still have an archive or a restored copy.
        const isDeleted = error instanceof KafkaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION';
        if (!isDeleted || ![...existing, ...named].map(toOriginalTopic).includes(topic)) throw error;
      });
    const [logs, sinks, stores] = await Promise.all([
      describeTopics(search, existing, { isMoldau: delayMs !== undefined }),
      describeSinks(search),
      describeStores(search, existing),
    ]);
    const isInDirectory = ({ kind, name }: Copy): boolean =>
      kind === 'archive' && !(options.connectors[name]?.info?.config['url'] ?? '').includes('://');
    const backedUp = [...logs, ...sinks.filter(isInDirectory)];
    const lastMs = Math.max(...backedUp.map(({ keptMs = -Infinity }) => keptMs));
    const backups: Copy[] =
      lastMs > -Infinity && (delayMs ?? 0) > 0
        ? [{ kind: 'backup', name: topics.join(', '), outcome: 'expires', keptMs: lastMs + delayMs! }]
        : [];
    signal.throwIfAborted();
    return [...sinks, ...logs, ...backups, ...stores].sort(
      (a, b) => Number(a.outcome === 'stays') - Number(b.outcome === 'stays'),
    );
  } finally {
    timer.cancel();
  }
}

/** Replaces the outcome `planned` with the progress that the connectors report for a stored request. */
export function addProgress(
  copies: readonly Copy[],
  request: StoredRequest,
  options: Pick<DescribeOptions, 'connectors' | 'topics'>,
): Copy[] {
  const connectors = listConnectors(options);
  return copies.map((copy) => {
    if (copy.outcome !== 'planned') return copy;
    const { tasks = [], consumed = [] } = connectors.find(({ name }) => name === copy.name) ?? {};
    return { ...copy, ...describeProgress(tasks, consumed, request) };
  });
}

type Search = DescribeOptions & { readonly searchSignal: AbortSignal };

/** Returns the named topics and their dead letters, and the other topics that keep one of the keys. */
async function describeTopics(
  search: Search,
  existing: readonly string[],
  { isMoldau }: { readonly isMoldau: boolean },
): Promise<Copy[]> {
  const { kafka, topics, signal, searchSignal } = search;
  // The dead letter of a collector has the key only in its value.
  const ownDeadLetters = listConnectors(search).flatMap(({ name, config }) => [
    config['errors.deadletterqueue.topic.name'] ?? defaultDeadLetterTopic(name),
    redriveTopic(name),
  ]);
  const isOwn = (name: string): boolean => topics.includes(name) || ownDeadLetters.includes(name);
  const isOtherRestore = (name: string): boolean =>
    name !== toOriginalTopic(name) &&
    !topics.includes(toOriginalTopic(name)) &&
    existing.includes(toOriginalTopic(name));
  // The list lacks the dead letters that this user may not see.
  const names = [...new Set([...existing, ...ownDeadLetters])]
    .filter((name) => isOwn(name) || !(/^(?:_|connect-)/.test(name) || isOtherRestore(name)))
    .sort((a, b) => Number(topics.includes(b)) - Number(topics.includes(a)));
  const resources = names.map((name) => ({ type: 'topic', name }) as const);
  const copies: Copy[] = [];
  for (const { item, value: configs, error } of await kafka.admin.configs.describe(resources, { signal })) {
    const { name } = item;
    if (error !== undefined && topics.includes(name)) throw error;
    if (error !== undefined && error.code !== 'UNKNOWN_TOPIC_OR_PARTITION' && isOwn(name))
      copies.push({
        kind: 'dead-letters',
        name,
        outcome: 'unknown',
        reason: `Cannot read its configs: ${error.code}.`,
      });
    if (configs === undefined) continue;
    const policy = configs.get('cleanup.policy')?.value ?? '';
    const kind = classifyTopic(name, policy, ownDeadLetters.includes(name));
    if (kind === 'topic' && !topics.includes(name)) continue;
    const count = await countKeys(kafka, name, search, searchSignal);
    if (!isOwn(name) && count.isComplete && count.records === 0) continue;
    const retentionMs = Number(configs.get('retention.ms')?.value ?? -1);
    const shown = ownDeadLetters.includes(name) && count.records === 0 ? undefined : count;
    if (!policy.includes('delete') || retentionMs < 0) {
      copies.push({ kind, name, count: shown, outcome: 'stays' });
      continue;
    }
    const waitsForSinks = isMoldau && configs.get('retention.ms')?.source === 'default';
    const absentSink = waitsForSinks ? findAbsentSink(search, name) : undefined;
    if (absentSink !== undefined) {
      const reason = `Its default retention waits for the connector ${absentSink}.`;
      copies.push({ kind, name, count: shown, outcome: 'stays', reason });
      continue;
    }
    const segment = configs.get('segment.ms');
    const rollMs = isMoldau && segment?.source === 'default' ? 0 : Number(segment?.value ?? 0);
    const keptMs = retentionMs + Math.max(retentionMs / 10, minutes(1), rollMs) + DISK_DELAY_MS;
    copies.push({ kind, name, count: shown, outcome: 'expires', keptMs: Math.ceil(keptMs) });
  }
  return copies;
}

/** Returns a sink of the topic that is not delivering. A stalled task has a `trace`. */
function findAbsentSink({ connectors }: Search, topic: string): string | undefined {
  return listConnectors({ connectors, topics: [topic] }).find(
    ({ consumed, tasks }) =>
      consumed.includes(topic) &&
      (tasks.length === 0 || tasks.some(({ state, trace }) => state !== 'RUNNING' || Boolean(trace))),
  )?.name;
}

function classifyTopic(name: string, policy: string, hasDeadLetters: boolean): CopyKind {
  if (name.startsWith(RESTORED_PREFIX)) return 'restored-topic';
  if (hasDeadLetters || name.startsWith('dlq.')) return 'dead-letters';
  return policy.includes('compact') ? 'compacted-topic' : 'topic';
}

/** Returns the connectors that read or write one of the topics, or its restored archive. */
function listConnectors({ connectors, topics }: Pick<DescribeOptions, 'connectors' | 'topics'>) {
  const wanted = topics.flatMap((topic) => [topic, RESTORED_PREFIX + topic]);
  return Object.entries(connectors).flatMap(([name, { info, status }]) => {
    const config = info?.config ?? {};
    const selection = { topics: config['topics']?.split(/\s*,\s*/), 'topics.regex': config['topics.regex'] };
    const consumed = wanted.filter((topic) => consumesTopic(selection, topic));
    const isRelated = consumed.length > 0 || topics.includes(config['topic'] ?? '');
    return isRelated ? [{ name, config, consumed, tasks: status?.tasks ?? [] }] : [];
  });
}

async function describeSinks(search: Search): Promise<Copy[]> {
  const copies: Copy[] = [];
  for (const { name, config, consumed } of listConnectors(search)) {
    const className = config['connector.class'] ?? '';
    if (consumed.length === 0) continue;
    if (className === 'archive') {
      const count = await countArchived(search, consumed);
      copies.push({ kind: 'archive', name, count, outcome: 'planned', keptMs: REPLACED_FILES_MS });
    } else if (className === 'search')
      copies.push({
        kind: 'index',
        name,
        index: (config['index'] ?? '{topic}').replaceAll(/\$?\{topic\}/g, consumed[0]!),
        outcome: 'planned',
      });
    else if (/elasticsearch|opensearch/i.test(className))
      copies.push({ kind: 'index', name, outcome: 'stays' });
    else {
      const [, kind = 'sink'] = OTHER_SINKS.find(([pattern]) => pattern.test(className)) ?? [];
      copies.push({ kind, name, outcome: 'stays' });
    }
  }
  return copies;
}

async function countArchived(search: Search, topics: readonly string[]): Promise<KeyCount> {
  const { untilMs = Infinity, openArchive, searchSignal } = search;
  const total = { records: 0, isComplete: true };
  for (const topic of topics) {
    const keys = new ErasedKeys(topic, new Map(search.keys.map((key) => [digestKey(topic, key), untilMs])));
    try {
      const table = await ArchiveTable.load(await openArchive(topic), topic);
      const count = table && (await countErasableRows(table, keys, searchSignal));
      total.records += count?.records ?? 0;
      total.isComplete &&= count?.isComplete ?? true;
    } catch {
      // The request must be possible while the archive is unreachable, and needs no permission to read it.
      total.isComplete = false;
    }
  }
  return total;
}

function describeProgress(
  tasks: readonly ListedTask[],
  topics: readonly string[],
  request: StoredRequest,
): Pick<Copy, 'outcome' | 'reason'> {
  const kept = tasks.flatMap(({ erasures }) => topics.flatMap((topic) => erasures?.kept?.[topic] ?? []))[0];
  const unfinished = tasks.filter(
    ({ erasures }) => erasures?.topicId !== request.topicId || erasures.offset <= request.offset,
  );
  if (tasks.length > 0 && unfinished.length === 0)
    return kept === undefined ? { outcome: 'erased' } : { outcome: 'stays', reason: kept };
  const [{ state, trace, erasures } = { state: 'STOPPED' } as ListedTask] = unfinished;
  const stopped = state === 'RUNNING' ? undefined : `The connector is ${state.toLowerCase()}.`;
  return { outcome: 'waiting', reason: erasures?.error ?? trace?.split('\n')[0] ?? stopped };
}

/** A store has keys of its own making, so every application that reads one of the topics is listed. */
async function describeStores(
  { kafka, topics, signal }: Search,
  existing: readonly string[],
): Promise<Copy[]> {
  const copies: Copy[] = [];
  for (const name of new Set(existing.flatMap((topic) => applicationOfTopic(topic) ?? []))) {
    const readsTopic = await kafka.admin.groups.committed(name, { signal }).then(
      (commits) => commits.some(({ topic }) => topics.includes(topic)),
      (error: unknown) => (error instanceof KafkaError ? true : Promise.reject(error)),
    );
    if (readsTopic) copies.push({ kind: 'stream-store', name, outcome: 'stays' });
  }
  return copies;
}
