// Converts the KafkaJS consumer config to the client's options, with KafkaJS's defaults.

import type { CommonConsumerOptions } from '@moldau/client/consumer/consumer-options.ts';

import type { ConsumerConfig } from './consumer-api.ts';
import { KafkaJSNonRetriableError } from './errors.ts';

const MIB = 1024 * 1024;
const DEFAULT_SESSION_TIMEOUT = 30_000;
const DEFAULT_HEARTBEAT_INTERVAL = 3_000;
/**
 * KafkaJS uses 5,000. A lower value makes seeks faster, because the new position is fetched only after the
 * pending fetch returns.
 */
const DEFAULT_MAX_WAIT = 500;

/** @throws KafkaJSNonRetriableError */
export function checkConsumerConfig(config: ConsumerConfig): void {
  const { groupId } = config;
  if (typeof groupId !== 'string' || groupId === '')
    throw new KafkaJSNonRetriableError('Consumer groupId must be a non-empty string.');
  const { sessionTimeout = DEFAULT_SESSION_TIMEOUT, heartbeatInterval = DEFAULT_HEARTBEAT_INTERVAL } = config;
  if (heartbeatInterval >= sessionTimeout)
    throw new KafkaJSNonRetriableError(
      `Consumer heartbeatInterval (${heartbeatInterval}) must be lower than sessionTimeout (${sessionTimeout}). It is recommended to set heartbeatInterval to approximately a third of the sessionTimeout.`,
    );
}

/**
 * The run commits offsets, so the client's auto-commit is off. The classic group protocol lets KafkaJS
 * members join the same group.
 */
export function toConsumerOptions(config: ConsumerConfig): Omit<CommonConsumerOptions, 'assignors'> {
  return {
    group: config.groupId,
    protocol: 'classic',
    autoCommit: false,
    isolation: config.readUncommitted === true ? 'read_uncommitted' : 'read_committed',
    sessionTimeout: config.sessionTimeout ?? DEFAULT_SESSION_TIMEOUT,
    rebalanceTimeout: config.rebalanceTimeout ?? 60_000,
    heartbeatInterval: config.heartbeatInterval ?? DEFAULT_HEARTBEAT_INTERVAL,
    fetch: {
      minBytes: config.minBytes ?? 1,
      maxBytes: config.maxBytes ?? 10 * MIB,
      maxBytesPerPartition: config.maxBytesPerPartition ?? MIB,
      maxWait: config.maxWaitTimeInMs ?? DEFAULT_MAX_WAIT,
    },
    topicRefresh: config.metadataMaxAge ?? 300_000,
    ...(config.rackId === undefined || config.rackId === '' ? {} : { rack: config.rackId }),
  };
}
