// The interface between the server and its brokers. They run in its own process (local-brokers.ts) or in
// child processes (processes/supervised-brokers.ts).
//
// Invariant: a BrokerSpec, and the arguments and results of BrokerOperations, are plain data, because they
// can cross an IPC channel.
import type { StartupUserOutcome } from '@moldau/broker';
import type { ClusterStorageOptions } from '@moldau/broker/cluster-engine';
import type { BrokerConfig } from '@moldau/broker/config';
import type { ConnectAccess, ConnectState } from '@moldau/broker/connect-access';
import type { BrokerAccess, UserAccess } from '@moldau/broker/console-access';
import type { HealthReport, ServiceFacts } from '@moldau/broker/health';
import type { MemberAccess } from '@moldau/broker/internal-client';
import type { Logger } from '@moldau/broker/logger';
import type { Credentials } from '@moldau/http';
import type { MetricFamily } from '@moldau/metrics';
import type { Revocable } from '@moldau/primitives';
import type { Acls, RegistryAudit } from '@moldau/registry/server';
import type { JoinedSource } from '@moldau/protocol/mirror';
import type { Address, Clock } from '@moldau/runtime';
import type { RegistryAccess } from '../wiring/lazy-registry.ts';
import type { BackupLocation } from './backup-location.ts';

/** The inputs of `parseBrokerConfig`. */
export interface ConfigSource {
  readonly file: string;
  readonly assignments: readonly string[];
}

/** Describes the brokers of one process. */
export interface BrokerSpec {
  readonly listen: Address;
  readonly data: string;
  readonly brokers: number;
  /** The number of brokers in other processes whose ports precede those of this process. Default: 0. */
  readonly precedingBrokers?: number;
  readonly durability: 'fsync' | 'os';
  /** Undefined for the local engine. */
  readonly cluster: Omit<ClusterStorageOptions, 'program'> | undefined;
  /** Undefined without --backup. */
  readonly backup?: BackupSpec | undefined;
  /** The directory of the connectors' files. Undefined in a cluster without --connect-dir. */
  readonly connectDirectory?: string | undefined;
  /** Undefined without --move-from. */
  readonly moveFrom?: JoinedSource | 'stored' | undefined;
  /** Undefined without --secure. */
  readonly securityDirectory?: string | undefined;
  readonly resetSecurity?: boolean | undefined;
  /** If set, strangers can reach the broker. A change that would give them rights later gets this message. */
  readonly exposureLockReason?: string | undefined;
  /** The users that the server creates with `ensureUser` once the brokers run. */
  readonly startupUsers?: readonly string[] | undefined;
}

export interface BackupSpec extends BackupLocation {
  readonly retentionMs: number;
  /** The key that encrypts the password configs. */
  readonly secret: string | undefined;
}

/** What the brokers need from the owner of their process. */
export interface BrokerDeps extends HostDeps {
  /** Called if the brokers cannot go on. It has been logged. */
  readonly onFatal: (reason: Error) => void;
  /** If true, V8's garbage collection is tuned for a broker, which affects the whole process. */
  readonly tuneHeap: boolean;
}

export interface HostDeps {
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface AclSnapshot {
  /** Identifies this set of ACLs in the process that returned it. */
  readonly version: string;
  readonly acls: Acls;
}

type AuditCall = {
  [Method in keyof RegistryAudit]: {
    readonly method: Method;
    readonly args: Parameters<RegistryAudit[Method]>;
  };
}[keyof RegistryAudit];

export interface BrokerOperations {
  /**
   * Creates a SCRAM user. Does not store the password if the user exists or was removed.
   * @param replace if true, a user that was removed or has another password gets this password. With
   *   `unless-overridden`, that excludes a user whose configured password an operator has overridden.
   */
  ensureUser(
    name: string,
    password: string,
    replace?: boolean | 'unless-overridden',
  ): Promise<StartupUserOutcome>;
  /** Makes the brokers' CA and token key the cluster's, if the cluster has none yet. */
  recordIdentity(): Promise<void>;
  /** Resolves to the user of an HTTP request, or to undefined if the credentials are wrong. */
  authenticate(credentials: Credentials, clientAddress: string): Promise<string | undefined>;
  canDescribeCluster(user: string, clientAddress: string): Promise<boolean>;
  /** @param maxWaitMs how long to wait for the probes of PostgreSQL and object storage */
  reportHealth(maxWaitMs?: number): Promise<HealthReport>;
  collectMetrics(): Promise<readonly MetricFamily[]>;
  /** Starts recording the history for the console's charts. */
  recordHistory(): Promise<void>;
  describeConsoleAccess(): Promise<BrokerAccess>;
  describeConsoleUser(user: string): Promise<UserAccess>;
  /** Ends a console session on every broker. */
  logOutOfConsole(user: string, session: Revocable): Promise<void>;
  /** Lists the users that have an ACL for a specific host. */
  hostRestrictedUsers(): Promise<readonly string[]>;
  describeConnectState(): Promise<ConnectState>;
  describeConnectAccess(): Promise<ConnectAccess>;
  canReadArchive(
    client: { readonly principal: string; readonly clientHost: string },
    topic: string,
  ): Promise<boolean>;
  canUseConnectors(
    client: { readonly principal: string; readonly clientHost: string },
    operation: 'describe' | 'alter',
  ): Promise<boolean>;
  /** Requires the cluster engine. */
  describeMemberAccess(): Promise<MemberAccess>;
  /** Resolves to undefined if the ACLs still have this version. */
  describeAcls(knownVersion: string | undefined): Promise<AclSnapshot | undefined>;
  writeAudit(entry: AuditCall): Promise<void>;
}

export interface BrokerHost extends BrokerOperations {
  /** The address of each broker's first listener. */
  readonly addresses: readonly Address[];
  /** The first broker's config, with dynamic configs applied. */
  readonly config: BrokerConfig;
  /** Why clients should not be sent here, or undefined if the brokers are ready. */
  readonly notReadyReason: string | undefined;
  /** Includes the HTTP listener and the schema registry in the health report and its metrics. */
  watchServices(describe: () => ServiceFacts): void;
  openRegistryAccess(): Promise<RegistryAccess>;
  /** Includes the metrics of another component of this process in `collectMetrics`. */
  addMetrics(collect: () => readonly MetricFamily[]): void;
  /** Shuts down gracefully. */
  stop(): Promise<void>;
}

/** Returns the message for an error that has ended the startup. */
export function describeStartupError(error: NodeJS.ErrnoException): string {
  if (error.code === 'EADDRINUSE')
    return `${error.message}. Another process is using this port. Stop it, or choose another port with --listen.`;
  return error.message;
}
