// What the brokers of a process stand on: where metadata and logs are kept, and how the process takes its place among others. The two engines differ here
// and nowhere above.
import type { Clock, Disk, Random } from '@moldau/runtime';
import type { BrokerImage } from './image/image.ts';
import type { LogStore, SharedLogStore } from './log/partition-log.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import type { Membership } from './security/sasl/membership.ts';
import type { BrokerSettings } from './settings/broker-settings.ts';
import type { Logger } from './telemetry/logger.ts';

export interface Storage {
  /** The clock for everything above the storage: PostgreSQL's in a cluster, and guarded against jumps. */
  readonly clock: Clock;
  readonly metadata: MetadataStore;
  readonly logs: LogStore;
  /** The same logs, where other processes have their part of them. */
  readonly shared: SharedLogStore | undefined;
  /** How the processes of a cluster know each other; undefined where there is one. */
  readonly members: Membership | undefined;
  /** The ids of the brokers of this process. */
  readonly brokerIds: readonly number[];
  /** What administrators are shown as the place of the logs (DescribeLogDirs). */
  readonly place: string;
  /** The brokers listen: they become part of the image, and lead what nobody else can. */
  join(brokers: readonly BrokerImage[]): Promise<void>;
  /** The brokers answer: they are given their share of what others lead. */
  ready(): Promise<void>;
  /**
   * Calls back with true when the process could have been replaced without hearing of it, and with false when it knows again what it leads. Where nobody
   * else can, never.
   */
  onSilence(callback: (silent: boolean) => void): void;
  /** Whether nobody can have replaced this process without its hearing of it, at this very moment. */
  readonly holdsLease: () => boolean;
  /** Where others can look at this process: `partitions` is asked now and then for those that are led here and not open. */
  showUnopened?(partitions: () => readonly string[]): void;
  /** Others lead from now on, if there are any: a planned stop. What is asked for meanwhile is answered. */
  leave(): Promise<void>;
  /** Commits what was appended and gives everything up. */
  close(): Promise<void>;
}

export interface StorageOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  /** The process's own: all data, or what it remembers of its place in a cluster. */
  readonly folder: string;
  /** How many brokers the process has. */
  readonly brokers: number;
  /** Files that the logs may have open. */
  readonly maxOpenFiles: number;
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  /** The storage has failed for good: the process must end and recover at its next start. */
  readonly onFatal: (reason: Error) => void;
}

/** Opens an engine. When it rejects nothing is held. */
export type OpenStorage = (options: StorageOptions) => Promise<Storage>;
