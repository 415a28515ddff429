// Builders and constants shared by the steps.
import { buildBatch, type BatchOptions } from '@moldau/protocol/records';
import type { StructValue } from '@moldau/protocol/test-support';
import type { RunState, Step } from '../step.ts';

export const TOPIC = 2;
export const BROKER = 4;
export const GROUP = 32;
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

/** A timestamp that both servers accept. */
export const NOW = Date.now();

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

export function create(
  name: string,
  getTopic: (m: RunState) => Record<string, unknown>,
  validateOnly = false,
): Step {
  return {
    name: `create: ${name}`,
    api: 'CreateTopics',
    waitMs: 400,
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

export function fetch(
  name: string,
  partition: Record<string, unknown>,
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
          partitions: [{ partition: 0, partitionMaxBytes: 1_000_000, currentLeaderEpoch: -1, ...partition }],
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
    ...(version === undefined ? {} : { version }),
    fields: (m) => ({
      replicaId: -1,
      topics: [{ name: getTopic(m), partitions: [{ partitionIndex: 0, timestamp, ...partition }] }],
    }),
  };
}

export function alter(
  name: string,
  configs: Record<string, unknown>[],
  resource: (m: RunState) => Record<string, unknown> = (m) => ({
    resourceType: TOPIC,
    resourceName: topic(m),
  }),
  validateOnly = false,
): Step {
  return {
    name: `alter configs: ${name}`,
    api: 'IncrementalAlterConfigs',
    waitMs: 300,
    fields: (m) => ({ validateOnly, resources: [{ ...resource(m), configs }] }),
  };
}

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

export function member(
  name: string,
  api: string,
  fields: (m: RunState) => Record<string, unknown>,
  version?: number,
): Step {
  return {
    name,
    api,
    ...(version === undefined ? {} : { version }),
    fields: (m) => ({ groupId: group(m), ...fields(m) }),
  };
}

export function commit(
  name: string,
  fields: (m: RunState) => Record<string, unknown>,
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
