// Builders and constants shared by the steps.
import { buildBatch, type BatchOptions } from '@moldau/protocol/records';
import type { StructValue } from '@moldau/protocol/test-support';
import type { RunState, Step } from '../step.ts';

export const TOPIC = 2;
export const BROKER = 4;
export const GROUP = 32;
/** The operations of IncrementalAlterConfigs. */
export const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3];
/** The last versions that identify topics by name. */
const PRODUCE_BY_NAME = 12;
export const FETCH_BY_NAME = 12;
export const OFFSETS_BY_NAME = 9;
/** The last stable version (KIP-939). */
export const INIT_PRODUCER_ID_VERSION = 5;
export const UNKNOWN_TOPIC_ID = new Uint8Array(16).fill(7);

export const topic = (m: RunState): string => `oracle-${m.run}`;
export const compacted = (m: RunState): string => `oracle-compacted-${m.run}`;
export const group = (m: RunState): string => `oracle-group-${m.run}`;
export const list = (value: unknown): StructValue[] => value as StructValue[];

/** No step has a timestamp that is derived from `NOW` and is further from it. */
const MAX_DISTANCE_MS = 1e9;
/** A timestamp that both servers accept. */
export const NOW = Date.now();

/** Replaces each timestamp in a text with its distance from `NOW`, which is the same in every run. */
export const relativeTimes = (text: string): string =>
  text.replaceAll(/\b\d{13}\b/g, (time) =>
    Math.abs(Number(time) - NOW) <= MAX_DISTANCE_MS ? `now + ${Number(time) - NOW}` : time,
  );

type Fields = Step['fields'];

export function step(name: string, api: string, fields: Fields, overrides: Partial<Step> = {}): Step {
  return { name, api, fields, ...overrides };
}

/** Returns a variant of `step` that puts `prefix` before each name. */
export const stepsNamed =
  (prefix: string): typeof step =>
  (name, ...rest) =>
    step(`${prefix}: ${name}`, ...rest);

export function batch(
  values: readonly string[],
  options: BatchOptions & { time?: number; key?: string } = {},
): Uint8Array {
  const key = options.key === undefined ? null : Buffer.from(options.key);
  return buildBatch({
    ...options,
    records: values.map((value, i) => ({
      timestamp: (options.time ?? NOW) + i,
      key,
      value: Buffer.from(value),
    })),
  });
}

export function corrupted(at: (bytes: Uint8Array) => number): Uint8Array {
  const bytes = batch(['corrupt']);
  bytes[at(bytes)]! ^= 1;
  return bytes;
}

export function create(name: string, getTopic: Fields, validateOnly = false): Step {
  return {
    name: `create: ${name}`,
    api: 'CreateTopics',
    propagates: true,
    fields: (m) => ({
      timeoutMs: 5000,
      validateOnly,
      topics: [{ numPartitions: 1, replicationFactor: 1, assignments: [], configs: [], ...getTopic(m) }],
    }),
  };
}

export function produce(
  name: string,
  records: (m: RunState) => Uint8Array | null,
  options: { index?: number; acks?: number; topic?: (m: RunState) => string; transactionalId?: string } = {},
): Step {
  return {
    name: `produce: ${name}`,
    api: 'Produce',
    version: PRODUCE_BY_NAME,
    fields: (m) => ({
      acks: options.acks ?? -1,
      timeoutMs: 5000,
      transactionalId: options.transactionalId ?? null,
      topicData: [
        {
          name: (options.topic ?? topic)(m),
          partitionData: [{ index: options.index ?? 0, records: records(m) }],
        },
      ],
    }),
  };
}

const FETCHED_PARTITION = { partition: 0, partitionMaxBytes: 1_000_000, currentLeaderEpoch: -1 };

export function fetch(
  name: string,
  partitions: Record<string, unknown> | Record<string, unknown>[],
  request: Record<string, unknown> = {},
  getTopic: (m: RunState) => string = topic,
): Step {
  return {
    name: `fetch: ${name}`,
    api: 'Fetch',
    version: FETCH_BY_NAME,
    fields: (m) => ({
      maxWaitMs: 100,
      minBytes: 1,
      maxBytes: 1_000_000,
      sessionEpoch: -1,
      topics: [
        {
          topic: getTopic(m),
          partitions: [partitions].flat().map((each) => ({ ...FETCHED_PARTITION, ...each })),
        },
      ],
      ...request,
    }),
  };
}

export function listOffsets(
  name: string,
  timestamp: number,
  partition: Record<string, unknown> = {},
  version?: number,
  getTopic: (m: RunState) => string = topic,
): Step {
  return {
    name: `list offsets: ${name}`,
    api: 'ListOffsets',
    version,
    fields: (m) => ({
      replicaId: -1,
      topics: [{ name: getTopic(m), partitions: [{ partitionIndex: 0, timestamp, ...partition }] }],
    }),
  };
}

export const topicResource: Fields = (m) => ({ resourceType: TOPIC, resourceName: topic(m) });
export const resourceNamed = (resourceType: number, resourceName: string) => () => ({
  resourceType,
  resourceName,
});

export function alter(
  name: string,
  configs: Record<string, unknown>[],
  resource = topicResource,
  validateOnly = false,
): Step {
  const fields: Fields = (m) => ({ validateOnly, resources: [{ ...resource(m), configs }] });
  return step(`alter configs: ${name}`, 'IncrementalAlterConfigs', fields, { propagates: true });
}

/** Alters one config. */
export function changeConfig(
  name: string,
  resource: Fields,
  key: string,
  value: string | null,
  configOperation = SET,
): Step {
  return alter(name, [{ name: key, configOperation, value }], resource);
}

export function replaceConfigs(name: string, resource: Fields, configs: Record<string, string | null>): Step {
  const entries = Object.entries(configs).map(([key, value]) => ({ name: key, value }));
  const fields: Fields = (m) => ({ resources: [{ ...resource(m), configs: entries }] });
  return step(`replace configs: ${name}`, 'AlterConfigs', fields, { propagates: true });
}

export function describeConfigs(
  name: string,
  resource: Fields,
  configurationKeys: readonly string[] | null,
  includeSynonyms = true,
): Step {
  const fields: Fields = (m) => ({ includeSynonyms, resources: [{ ...resource(m), configurationKeys }] });
  return step(`configs: ${name}`, 'DescribeConfigs', fields);
}

export function deleteTopics(name: string, topics: (m: RunState) => readonly object[]): Step {
  return step(name, 'DeleteTopics', (m) => ({ timeoutMs: 5000, topics: topics(m) }), { propagates: true });
}

export const describeGroup = (name: string, groupId: typeof group): Step =>
  step(name, 'DescribeGroups', (m) => ({ groups: [groupId(m)] }));

export const deleteGroup = (name: string, groupId: typeof group): Step =>
  step(name, 'DeleteGroups', (m) => ({ groupsNames: [groupId(m)] }));

export const producerIdentity = (m: RunState, producer: string) =>
  m.producers.get(producer) ?? { producerId: 0, producerEpoch: 0 };

/** Saves the ID and the epoch from a successful response under the name `producer`. */
export const saveProducer =
  (producer: string) =>
  (response: StructValue, m: RunState): void => {
    const { errorCode, producerId, producerEpoch } = response as Record<string, number>;
    if (errorCode === 0)
      m.producers.set(producer, { producerId: producerId!, producerEpoch: producerEpoch! });
  };

export function join(
  name: string,
  fields: Record<string, unknown>,
  memberId: (m: RunState) => string = (m) => m.memberId,
  saveIds = false,
): Step {
  return {
    name: `join: ${name}`,
    api: 'JoinGroup',
    fields: (m) => ({
      groupId: group(m),
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 30_000,
      memberId: memberId(m),
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: Buffer.from([0, 1, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]) }],
      ...fields,
    }),
    save: (response, m) => {
      if (!saveIds) return;
      m.memberId = response['memberId'] as string;
      m.generationId = response['generationId'] as number;
    },
  };
}

export function member(name: string, api: string, fields: Fields, version?: number): Step {
  return step(name, api, (m) => ({ groupId: group(m), ...fields(m) }), { version });
}

export function commit(
  name: string,
  fields: Fields,
  partition: Record<string, unknown> = {},
  getTopic: (m: RunState) => string = topic,
): Step {
  return member(
    `commit: ${name}`,
    'OffsetCommit',
    (m) => ({
      generationIdOrMemberEpoch: m.generationId,
      memberId: m.memberId,
      topics: [
        {
          name: getTopic(m),
          partitions: [{ partitionIndex: 0, committedOffset: 2, committedMetadata: 'note', ...partition }],
        },
      ],
      ...fields(m),
    }),
    OFFSETS_BY_NAME,
  );
}
