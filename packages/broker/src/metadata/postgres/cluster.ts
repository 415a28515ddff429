// A process as a member of a cluster that PostgreSQL holds together: the metadata that it shares with the others, the ids that its brokers have, and when
// it is one of them.
//
//   openCluster --> ports are opened --> join --> ready --> ... --> leave --> close
//                                         ^         |
//                                         |         v  not heard of for as long as its lease: the process was paused, or cut off
//                                         +---- onSilence(true): others may lead what this process led; if so it joins anew by itself
import type { Clock, Disk, Random } from '@moldau/runtime';
import type { Database } from '../../database/database.ts';
import type { BrokerImage } from '../../image/image.ts';
import type { BrokerSettings } from '../../settings/broker-settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Membership } from '../../security/sasl/membership.ts';
import type { MetadataStore } from '../metadata-store.ts';
import type { ConfigCipher } from './config-cipher.ts';

export interface ClusterOptions {
  /** Closed by whoever opened it. */
  readonly database: Database;
  /** Encrypts sensitive broker configs in the database. */
  readonly cipher?: ConfigCipher;
  readonly disk: Disk;
  /** The data folder, whose lock the caller holds: it remembers who this process is. */
  readonly folder: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly settings: BrokerSettings;
  /** The version of the program, for people who look at the cluster. */
  readonly program?: string;
  /** So long after its last sign of life others take over what a process led. */
  readonly leaseMs: number;
  /** How many brokers the process has. */
  readonly brokers: number;
  /** The first of their ids, when they were set; otherwise the cluster gives them. */
  readonly brokerIds?: number | undefined;
  /** The generation of the last takeover. What the data directory remembers from before it is void. Default 0. */
  readonly takeover?: number;
  /** The database is a copy: its inherited brokers are removed, and the data directory records nothing. */
  readonly readOnly?: boolean;
  /** The process must end: going on could lose or contradict what was acknowledged. The message says what to do. */
  readonly onFatal: (reason: Error) => void;
}

export interface Cluster {
  readonly metadata: MetadataStore;
  /** In ascending order; they stay the same as long as the process runs, and for the next one with its data folder. */
  readonly brokerIds: readonly number[];
  /** What shows other processes that this one is one of them. Whoever cannot be looked up now counts as unknown. */
  readonly members: Membership;
  /** Makes the brokers part of the cluster. Each has one of `brokerIds`. They lead what nobody else can. */
  join(brokers: readonly BrokerImage[]): Promise<void>;
  /** The brokers answer: they are given their share of the partitions to lead. Until then others do, so that no client waits for a process that starts. */
  ready(): Promise<void>;
  /** Gives all that the brokers lead to others, at once. Afterwards the process has no part in the cluster. */
  leave(): Promise<void>;
  /** Without `leave` others notice only when the lease has ended. */
  close(): Promise<void>;
  /**
   * Calls back with true when the lease may have ended, so that others may lead what this process led, and with false once the metadata says again what it
   * leads.
   */
  onSilence(callback: (silent: boolean) => void): void;
  /** `partitions` names those that are led here and not open. Each renewal of the lease notes them, for `moldau cluster status`. */
  showUnopened(partitions: () => readonly string[]): void;
  /** False from the moment on that the lease may have ended, until the silence is over. */
  readonly holdsLease: boolean;
}

/**
 * - `IN_USE`      another process that is alive has the broker ids
 * - `FOREIGN`     the data folder belongs to another cluster
 * - `OUTDATED`    the cluster has gone on to a version of its tables that this program does not know
 * - `UNSAFE`      what this PostgreSQL acknowledges may be lost
 * - `LOST`        this PostgreSQL has lost what it had acknowledged
 */
export type ClusterErrorCode = 'IN_USE' | 'FOREIGN' | 'OUTDATED' | 'UNSAFE' | 'LOST';

/** Why a process cannot take part. The message says what to do. */
export class ClusterError extends Error {
  override readonly name = 'ClusterError';
  readonly code: ClusterErrorCode;
  constructor(code: ClusterErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** For people to decide: records can be gone with what is missing here, and going on would contradict what clients were told. */
export function lostHistory(database: string, what: string): ClusterError {
  return new ClusterError(
    'LOST',
    `PostgreSQL ${database} has lost what it had acknowledged: ${what} is not in it. Either a standby took over that did not have everything, or an old backup was restored; acknowledged records are probably missing, too. Stop all brokers and make the server that has everything the primary again. If there is none, run "moldau cluster takeover" to see the loss and accept it.`,
  );
}

export function inUse({
  brokerIds,
  host,
}: {
  readonly brokerIds: readonly number[];
  readonly host: string;
}): ClusterError {
  return new ClusterError(
    'IN_USE',
    `The broker ids ${brokerIds.join(', ')} belong to a process that is running on ${host}. Stop that one, or give this one another node.id or a data folder that is no copy.`,
  );
}

export function outdated(): ClusterError {
  return new ClusterError(
    'OUTDATED',
    "The cluster was upgraded while this process was away, and its tables are not those that it knows. Start the version of Moldau that the cluster's other processes have.",
  );
}
