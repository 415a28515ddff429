// The typed config of one share group (KIP-932). It falls back to the broker's `group.share.*` configs.
import type { MetadataImage } from '../metadata/image/image.ts';
import type { BrokerConfig } from './broker-config.ts';
import { GroupConfigs, type GroupConfigLookup } from './group-config.ts';

export interface ShareGroupConfig {
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly assignmentIntervalMs: number;
  readonly recordLockDurationMs: number;
  readonly deliveryCountLimit: number;
  /** The maximum number of in-flight records per share partition. */
  readonly maxRecordLocks: number;
  /** `latest`, `earliest`, or `by_duration:` followed by an ISO 8601 duration. */
  readonly autoOffsetReset: string;
  readonly readCommitted: boolean;
  readonly renewsLocks: boolean;
  /** Empty if the group has no dead-letter topic. */
  readonly deadLetterTopic: string;
  readonly copiesToDeadLetters: boolean;
}

function shareGroupConfig(value: GroupConfigLookup): ShareGroupConfig {
  const number = (name: string): number => value(name) as number;
  return {
    sessionTimeoutMs: number('share.session.timeout.ms'),
    heartbeatIntervalMs: number('share.heartbeat.interval.ms'),
    assignmentIntervalMs: number('share.assignment.interval.ms'),
    recordLockDurationMs: number('share.record.lock.duration.ms'),
    deliveryCountLimit: number('share.delivery.count.limit'),
    maxRecordLocks: number('share.partition.max.record.locks'),
    autoOffsetReset: value('share.auto.offset.reset') as string,
    readCommitted: value('share.isolation.level') === 'read_committed',
    renewsLocks: value('share.renew.acknowledge.enable') as boolean,
    deadLetterTopic: value('errors.deadletterqueue.topic.name') as string,
    copiesToDeadLetters: value('errors.deadletterqueue.copy.record.enable') as boolean,
  };
}

/** The current configs of all share groups. */
export class ShareGroupConfigs extends GroupConfigs<ShareGroupConfig> {
  /** @param image returns the current metadata image */
  constructor(image: () => MetadataImage, config: BrokerConfig, brokerId: number) {
    super(image, config, brokerId, shareGroupConfig);
  }
}
