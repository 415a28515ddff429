import type { Consumer as ClientConsumer } from '@moldau/client';
import type { Clock } from '@moldau/runtime';

import type { FetchedBytes } from './batch.ts';
import type { Instrumentation } from './instrumentation.ts';
import type { Logger } from './logger.ts';
import type { PausedPartitions, TopicSelection } from './paused-partitions.ts';
import type { RetryPolicy } from './retry.ts';

export type BytesConsumer = ClientConsumer<FetchedBytes['records'][number]>;

export interface ConsumerRunDeps {
  readonly clock: Clock;
  readonly clientId: string;
  readonly groupId: string;
  /** The consumer on whose behalf handlers run. */
  readonly owner: object;
  readonly logger: Logger;
  readonly instrumentation: Instrumentation;
  readonly retry: RetryPolicy;
  readonly paused: PausedPartitions;
  pause(selections: readonly TopicSelection[]): void;
  resume(selections: readonly TopicSelection[]): void;
  /** Called when the run has failed. The consumer must stop it, and may start a new one. */
  onCrash(error: Error): void;
}
