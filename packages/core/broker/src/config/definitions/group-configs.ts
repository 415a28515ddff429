// The group configs, and the broker configs that hold their defaults and bounds.
import { boolean, ConfigKey, type ConfigOf, int, list, long, oneOf, string } from '../config-definition.ts';

/**
 * The only supported task assignor of streams groups. Kafka's custom assignors are Java classes, which Moldau
 * cannot load.
 */
export const STICKY_ASSIGNOR = 'sticky';

/** The configs of groups that use the consumer protocol (KIP-848). */
export const CONSUMER_GROUP_CONFIGS = {
  sessionTimeoutMs: int('consumer.session.timeout.ms', 45_000, {
    valid: '[1,...]',
    doc:
      'The time after which a member that sends no heartbeat is removed from a consumer group, in ms ' +
      '(KIP-848).',
    synonyms: [{ name: 'group.consumer.session.timeout.ms' }],
    min: { name: 'group.consumer.min.session.timeout.ms', default: 45_000 },
    max: { name: 'group.consumer.max.session.timeout.ms', default: 60_000 },
  }),
  heartbeatIntervalMs: int('consumer.heartbeat.interval.ms', 5000, {
    valid: '[1,...]',
    doc: 'The heartbeat interval of consumer group members, in ms (KIP-848).',
    synonyms: [{ name: 'group.consumer.heartbeat.interval.ms' }],
    min: { name: 'group.consumer.min.heartbeat.interval.ms', default: 5000 },
    max: { name: 'group.consumer.max.heartbeat.interval.ms', default: 15_000 },
  }),
  assignmentIntervalMs: int('consumer.assignment.interval.ms', 1000, {
    valid: '[0,...]',
    doc: 'The minimum time between two assignment computations for a consumer group, in ms (KIP-848).',
    synonyms: [{ name: 'group.consumer.assignment.interval.ms', dynamic: 'cluster-wide' }],
    min: { name: 'group.consumer.min.assignment.interval.ms', default: 0 },
    max: { name: 'group.consumer.max.assignment.interval.ms', default: 15_000 },
  }),
};

export type ConsumerGroupConfig = ConfigOf<typeof CONSUMER_GROUP_CONFIGS>;

const { definition: MAX_RELEASE_BACKOFF } = int('share.release.backoff.max.ms', null, {
  valid: '[1,...]',
  doc:
    'The maximum delay before a released record is delivered again, in ms (KIP-1395). Default: the value ' +
    'of group.share.max.release.backoff.ms.',
  max: {
    name: 'group.share.max.release.backoff.ms',
    default: 60_000,
    doc: 'The maximum delay before any share group receives a released record again, in ms (KIP-1395).',
  },
});

/** The configs of share groups (KIP-932). */
export const SHARE_GROUP_CONFIGS = {
  sessionTimeoutMs: int('share.session.timeout.ms', 45_000, {
    valid: '[1,...]',
    doc: 'The time after which a member that sends no heartbeat is removed from a share group, in ms.',
    synonyms: [{ name: 'group.share.session.timeout.ms' }],
    min: { name: 'group.share.min.session.timeout.ms', default: 45_000 },
    max: { name: 'group.share.max.session.timeout.ms', default: 60_000 },
  }),
  heartbeatIntervalMs: int('share.heartbeat.interval.ms', 5000, {
    valid: '[1,...]',
    doc: 'The heartbeat interval of share group members, in ms (KIP-932).',
    synonyms: [{ name: 'group.share.heartbeat.interval.ms' }],
    min: { name: 'group.share.min.heartbeat.interval.ms', default: 5000 },
    max: { name: 'group.share.max.heartbeat.interval.ms', default: 15_000 },
  }),
  assignmentIntervalMs: int('share.assignment.interval.ms', 1000, {
    valid: '[0,...]',
    doc: 'The minimum time between two assignment computations for a share group, in ms.',
    synonyms: [{ name: 'group.share.assignment.interval.ms', dynamic: 'cluster-wide' }],
    min: { name: 'group.share.min.assignment.interval.ms', default: 0 },
    max: { name: 'group.share.max.assignment.interval.ms', default: 15_000 },
  }),
  recordLockDurationMs: int('share.record.lock.duration.ms', 30_000, {
    valid: '[1000,...]',
    doc: 'How long a share group member may hold an acquired record without acknowledging it, in ms.',
    synonyms: [{ name: 'group.share.record.lock.duration.ms', valid: '[1000,...,3600000]' }],
    min: { name: 'group.share.min.record.lock.duration.ms', default: 15_000, valid: '[1000,...,30000]' },
    max: { name: 'group.share.max.record.lock.duration.ms', default: 60_000, valid: '[30000,...,3600000]' },
  }),
  deliveryCountLimit: int('share.delivery.count.limit', 5, {
    valid: '[2,...]',
    doc: 'The maximum number of delivery attempts before a share group archives a record.',
    synonyms: [{ name: 'group.share.delivery.count.limit', valid: '[2,...,10]' }],
    min: { name: 'group.share.min.delivery.count.limit', default: 2, valid: '[2,...,5]' },
    max: { name: 'group.share.max.delivery.count.limit', default: 10, valid: '[5,...,25]' },
  }),
  maxRecordLocks: int('share.partition.max.record.locks', 2000, {
    valid: '[100,...]',
    doc: 'The maximum number of in-flight records per share partition.',
    synonyms: [{ name: 'group.share.partition.max.record.locks', valid: '[100,...,10000]' }],
    min: { name: 'group.share.min.partition.max.record.locks', default: 100, valid: '[100,...,2000]' },
    max: { name: 'group.share.max.partition.max.record.locks', default: 4000, valid: '[2000,...,10000]' },
  }),
  releaseBackoff: {
    mode: oneOf('share.release.backoff.mode', 'off', {
      choices: ['off', 'fixed', 'exponential'],
      doc:
        'Whether the broker waits before it delivers a released record again (KIP-1395). With exponential, ' +
        'the delay doubles with each delivery. The delay varies by up to 20 %.',
    }),
    initialMs: int('share.release.backoff.ms', 2000, {
      valid: '[1,...]',
      doc: 'The delay after the first release of a record, in ms (KIP-1395).',
    }),
    // The cap also applies to a value that was set before the cap was lowered.
    maxMs: new ConfigKey(MAX_RELEASE_BACKOFF, (lookup) => {
      const cap = MAX_RELEASE_BACKOFF.max!;
      const capMs = lookup({ ...cap, synonyms: [cap] }) as number;
      return Math.min((lookup(MAX_RELEASE_BACKOFF) as number | undefined) ?? capMs, capMs);
    }),
  },
  isPaused: boolean('moldau.share.paused', false, {
    doc: 'Whether the share group receives no records. Its members can still acknowledge those that they hold.',
  }),
  rateLimit: {
    records: int('moldau.share.rate.limit.records', null, {
      valid: '[1,...]',
      doc:
        'The maximum number of deliveries to the whole share group within moldau.share.rate.limit.ms. ' +
        'Default: unlimited.',
    }),
    windowMs: int('moldau.share.rate.limit.ms', 1000, {
      valid: '[1,...]',
      doc: 'The length of the sliding window of moldau.share.rate.limit.records, in ms.',
    }),
  },
  autoOffsetReset: string('share.auto.offset.reset', 'latest', {
    valid: '[latest, earliest, by_duration:PnDTnHnMn.nS]',
    doc:
      'Where a share group starts reading a new partition: latest, earliest, or ' +
      'by_duration:DURATION. DURATION is in ISO 8601 format. For example, by_duration:PT1H starts ' +
      'one hour in the past.',
  }),
  readCommitted: oneOf('share.isolation.level', 'read_uncommitted', {
    choices: ['read_committed', 'read_uncommitted'],
    doc:
      'Whether the share group receives all records (read_uncommitted), or only committed transactional ' +
      'records and non-transactional records (read_committed).',
  }).map((level) => level === 'read_committed'),
  renewsLocks: boolean('share.renew.acknowledge.enable', true, {
    doc: 'Whether members may extend the acquisition lock of a record by renewing it.',
  }),
  deadLetterTopic: string('errors.deadletterqueue.topic.name', '', {
    doc:
      'The dead-letter topic for records that the share group rejects or that reach the delivery count ' +
      'limit (KIP-1191, Kafka 4.4). Empty disables dead letters.',
  }),
  copiesToDeadLetters: boolean('errors.deadletterqueue.copy.record.enable', false, {
    doc:
      'Whether a dead letter contains the key, value and headers of the record (KIP-1191). Otherwise it ' +
      "contains only the record's location.",
  }),
};

/** The configs of a share group as its workers see them. A worker skips no job, and runs no aborted one. */
export const WORKER_GROUP_CONFIGS = {
  ...SHARE_GROUP_CONFIGS,
  autoOffsetReset: withDefault(SHARE_GROUP_CONFIGS.autoOffsetReset, 'earliest'),
  readCommitted: withDefault(SHARE_GROUP_CONFIGS.readCommitted, 'read_committed'),
};

export type ShareGroupConfig = ConfigOf<typeof SHARE_GROUP_CONFIGS>;

/** The configs of streams groups (KIP-1071). */
export const STREAMS_GROUP_CONFIGS = {
  sessionTimeoutMs: int('streams.session.timeout.ms', 45_000, {
    valid: '[1,...]',
    doc: 'The time after which a member that sends no heartbeat is removed from a streams group, in ms.',
    synonyms: [{ name: 'group.streams.session.timeout.ms' }],
    min: { name: 'group.streams.min.session.timeout.ms', default: 45_000 },
    max: { name: 'group.streams.max.session.timeout.ms', default: 60_000 },
  }),
  heartbeatIntervalMs: int('streams.heartbeat.interval.ms', 5000, {
    valid: '[1,...]',
    doc: 'The heartbeat interval of streams group members, in ms (KIP-1071).',
    synonyms: [{ name: 'group.streams.heartbeat.interval.ms' }],
    min: { name: 'group.streams.min.heartbeat.interval.ms', default: 5000 },
    max: { name: 'group.streams.max.heartbeat.interval.ms', default: 15_000 },
  }),
  assignmentIntervalMs: int('streams.assignment.interval.ms', 1000, {
    valid: '[0,...]',
    doc: 'The minimum time between two assignment computations for a streams group, in ms.',
    synonyms: [{ name: 'group.streams.assignment.interval.ms', dynamic: 'cluster-wide' }],
    min: { name: 'group.streams.min.assignment.interval.ms', default: 0 },
    max: { name: 'group.streams.max.assignment.interval.ms', default: 15_000 },
  }),
  initialRebalanceDelayMs: int('streams.initial.rebalance.delay.ms', 3000, {
    valid: '[0,...]',
    doc:
      'How long the coordinator waits for more members to join an empty streams group before it assigns ' +
      'tasks, in ms.',
    synonyms: [{ name: 'group.streams.initial.rebalance.delay.ms' }],
  }),
  standbyReplicas: int('streams.num.standby.replicas', 0, {
    valid: '[0,...]',
    doc: 'The number of standby replicas of each stateful task of a streams group.',
    synonyms: [{ name: 'group.streams.num.standby.replicas' }],
    max: { name: 'group.streams.max.standby.replicas', default: 2 },
  }),
  rackAwareTags: list('streams.rack.aware.assignment.tags', '', {
    doc:
      'Client tags that every member should set. A member that lacks one gets the status ' +
      'MISSING_CLIENT_TAGS. As in Kafka 4.4, the sticky assignor does not use the tags.',
    synonyms: [{ name: 'group.streams.rack.aware.assignment.tags' }],
  }),
  taskOffsetIntervalMs: int('streams.task.offset.interval.ms', 60_000, {
    valid: '[1,...]',
    internal: true,
    doc: 'How often streams group members report their task offsets, in ms.',
    synonyms: [{ name: 'group.streams.task.offset.interval.ms' }],
    min: { name: 'group.streams.min.task.offset.interval.ms', default: 15_000 },
  }),
  acceptableRecoveryLag: long('streams.acceptable.recovery.lag', 10_000, {
    valid: '[0,...]',
    internal: true,
    doc: 'Changelog lag, in records, up to which a member considers a task caught up. Sent to members.',
    synonyms: [{ name: 'group.streams.acceptable.recovery.lag' }],
  }),
};

export type StreamsGroupConfig = ConfigOf<typeof STREAMS_GROUP_CONFIGS>;

/** The group configs that are only validated, stored and described. No coordinator reads them. */
export const OTHER_GROUP_CONFIGS = {
  consumerAssignorOffloadEnable: boolean('consumer.assignor.offload.enable', true, {
    internal: true,
    supported: false,
    doc: 'Ignored: Moldau has no assignor threads.',
    synonyms: [{ name: 'group.consumer.assignor.offload.enable', dynamic: 'cluster-wide' }],
  }),
  shareAssignorOffloadEnable: boolean('share.assignor.offload.enable', true, {
    internal: true,
    supported: false,
    doc: 'Ignored: Moldau has no assignor threads.',
    synonyms: [{ name: 'group.share.assignor.offload.enable', dynamic: 'cluster-wide' }],
  }),
  streamsAssignorName: string('streams.assignor.name', STICKY_ASSIGNOR, {
    doc: 'The task assignor of the group. Only sticky is supported.',
    synonyms: [
      {
        name: 'group.streams.assignors',
        type: 'LIST',
        doc: 'Task assignors of streams groups. Only sticky is supported.',
      },
    ],
  }),
  streamsAssignorOffloadEnable: boolean('streams.assignor.offload.enable', true, {
    internal: true,
    supported: false,
    doc: 'Ignored: Moldau has no assignor threads.',
    synonyms: [{ name: 'group.streams.assignor.offload.enable', dynamic: 'cluster-wide' }],
  }),
  streamsNumWarmupReplicas: int('streams.num.warmup.replicas', 2, {
    valid: '[0,...]',
    internal: true,
    supported: false,
    doc: 'Ignored: like Kafka 4.4, Moldau assigns no warm-up tasks.',
    synonyms: [{ name: 'group.streams.num.warmup.replicas' }],
    max: { name: 'group.streams.max.warmup.replicas', default: 20, supported: true },
  }),
};

function withDefault<Value>(key: ConfigKey<Value>, value: string): ConfigKey<Value> {
  const definition = { ...key.definition, default: value };
  return new ConfigKey(definition, (lookup) => key.read(() => lookup(definition)));
}
