// Compares two responses to the same request, field by field. Values that always differ between servers are
// normalized first.
import { CODEC_NAMES } from '@moldau/protocol/compression';
import {
  batchBaseOffset,
  batchCodecId,
  batchPositions,
  batchTimestampType,
  openBatch,
  RecordError,
} from '@moldau/protocol/records';
import { errorName } from '@moldau/protocol';

/** A response's normalized values by path. */
export type Fields = ReadonlyMap<string, string>;

/** Fields with human-readable text. */
const TEXT_FIELDS: readonly string[] = ['errorMessage', 'batchIndexErrorMessage', 'documentation'];

/** Normalization rules by field name. */
const NORMALIZERS: Readonly<Record<string, (value: unknown) => unknown>> = {
  // Broker and cluster identity.
  ...forFields(
    [
      'topicId',
      'nodeId',
      'host',
      'port',
      'rack',
      'brokerId',
      'clusterId',
      'controllerId',
      'leaderId',
      'replicaNodes',
      'isrNodes',
      'logDir',
      'clientHost',
    ],
    () => 'place',
  ),
  ...forFields(['producerId', 'memberId', 'leader'], (value) =>
    value === '' || value === -1 ? value : 'id',
  ),
  ...forFields(['clientInstanceId', 'replicaDirectoryId'], (value) =>
    (value as Uint8Array).every((byte) => byte === 0) ? 0 : 'id',
  ),
  subscriptionId: (value) => (value === 0 ? 0 : 'id'),
  sessionId: (value) => (value === 0 ? 0 : 'id'),
  // Sizes, durations and timestamps.
  ...forFields(['throttleTimeMs', 'totalBytes', 'usableBytes', 'partitionSize'], () => 'amount'),
  ...forFields(
    [
      'logAppendTimeMs',
      'lastTimestamp',
      'lastFetchTimestamp',
      'lastCaughtUpTimestamp',
      'finalizedFeaturesEpoch',
    ],
    (value) => (value === -1 ? -1 : 'moment'),
  ),
  // The wording is not compared. Moldau may send text where Kafka sends none, but not the reverse.
  ...forFields(TEXT_FIELDS, (value) => (value === null || value === '' ? 'none' : 'words')),
  ...forFields(['errorCode', 'topicConfigErrorCode'], (value) => errorName(value as number)),
  records: (value) => (value === null ? null : describeRecords(value as Uint8Array)),
};

/** Arrays whose order is irrelevant are sorted by the first of these fields that their elements have. */
const SORTED_BY = [
  'name',
  'topic',
  'topicName',
  'groupId',
  'transactionalId',
  'resourceName',
  'apiKey',
  'partitionIndex',
  'entityType',
  'key',
];

/** Returns a response's normalized fields by path. */
export function normalizedFields(response: unknown): Map<string, string> {
  return new Map(flatten(response, []));
}

export function differingFields(a: Fields, b: Fields): Difference[] {
  const found: Difference[] = [];
  for (const where of new Set([...a.keys(), ...b.keys()])) {
    const [left, right] = [a.get(where) ?? 'missing', b.get(where) ?? 'missing'];
    const extraText = left === '"none"' && right === '"words"';
    if (left !== right && !extraText)
      found.push({ path: where.replace(/\[[^\]]*\]/g, ''), where, kafka: left, moldau: right });
  }
  return found;
}

function forFields(
  names: readonly string[],
  rule: (value: unknown) => unknown,
): Record<string, (value: unknown) => unknown> {
  return Object.fromEntries(names.map((name) => [name, rule]));
}

export interface Difference {
  /** The field's path without array indexes, such as `topics.partitions.errorCode`. */
  readonly path: string;
  readonly where: string;
  readonly kafka: string;
  readonly moldau: string;
}

function* flatten(value: unknown, path: readonly string[]): Generator<[string, string]> {
  const field = (path.at(-1) ?? '').replace(/\[.*/, '');
  const rule = NORMALIZERS[field];
  if (rule !== undefined) yield [path.join('.'), JSON.stringify(rule(value))];
  else if (value instanceof Uint8Array) yield [path.join('.'), Buffer.from(value).toString('hex')];
  else if (Array.isArray(value)) {
    if (value.length === 0) yield [path.join('.'), '[]'];
    for (const [i, item] of sorted(value).entries())
      yield* flatten(item, [...path.slice(0, -1), `${path.at(-1)}[${sortKey(item) ?? i}]`]);
  } else if (typeof value === 'object' && value !== null) {
    for (const [name, item] of Object.entries(value))
      if (name !== 'unknownTaggedFields') yield* flatten(item, [...path, name]);
  } else yield [path.join('.'), JSON.stringify(value)];
}

function sortKey(item: unknown): string | undefined {
  if (typeof item !== 'object' || item === null) return undefined;
  // A quota is identified by all components of its entity.
  if ('entity' in item && Array.isArray(item.entity)) return item.entity.map(entityKey).sort().join('/');
  const field = SORTED_BY.find(
    (name) => !['', null, undefined].includes((item as Record<string, string>)[name]),
  );
  return field === undefined ? undefined : String((item as Record<string, unknown>)[field]);
}

function entityKey({ entityType, entityName }: Record<string, unknown>): string {
  return `${String(entityType)}=${String(entityName)}`;
}

function sorted(items: readonly unknown[]): unknown[] {
  return items.every((item) => sortKey(item) !== undefined)
    ? items.toSorted((a, b) => (sortKey(a)! < sortKey(b)! ? -1 : 1))
    : [...items];
}

/**
 * Formats batches with their offsets, codecs and records. A corrupt batch is formatted as far as it can be
 * read.
 */
function describeRecords(bytes: Uint8Array): string {
  return [...batchPositions(bytes)]
    .map((at) => {
      const cursor = openBatch(bytes, at);
      const records: string[] = [];
      try {
        while (cursor.next())
          records.push(
            `${cursor.offset}=${Buffer.from(cursor.value ?? [])
              .toString()
              .slice(0, 20)}`,
          );
      } catch (error) {
        if (!(error instanceof RecordError)) throw error;
        records.push('unreadable');
      }
      const codec = CODEC_NAMES[batchCodecId(bytes, at)];
      return `${batchBaseOffset(bytes, at)} ${codec} ${batchTimestampType(bytes, at)}:${records.join(',')}`;
    })
    .join(' ');
}
