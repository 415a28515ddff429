// Manages this process's cluster membership: its session (a row in PostgreSQL), the session's lease, and its
// brokers in the metadata.
//   register --> join --> ready --> renew, renew ... --> leave
//                  ^         |
//                  |         v  the lease expired, and other processes took over its partitions
//                  +--- register again
//
// Each renewal also checks whether the leases of other processes have expired. An expired session is evicted:
// one transaction deletes it and removes its brokers from the metadata. After a PostgreSQL outage longer than
// a lease, all leases have expired although every process is alive. A process therefore evicts others only
// after it has renewed its own lease without a gap for a full lease period. That gives the other processes
// time to renew their leases.
//
// Invariants:
// - A broker is in the metadata only while its process has a session.
// - Renewal has a dedicated connection and never waits for other cluster work, which runs in the background.
import { sleep } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { DatabaseError, type OrderedQueries } from '../../storage/postgres/database.ts';
import { MIGRATIONS } from '../../storage/postgres/schema.ts';
import { planMembershipChange } from '../controller/membership.ts';
import { newUuid } from '../ids.ts';
import type { MetadataChange } from '../image/change.ts';
import type { BrokerImage, MetadataImage } from '../image/image.ts';
import { MetadataError } from '../metadata-store.ts';
import {
  brokerIdsInUseError,
  type Cluster,
  ClusterError,
  type ClusterOptions,
  lostHistoryError,
  outdatedError,
} from './cluster.ts';
import type { PostgresMetadataStore } from './postgres-metadata-store.ts';
import * as sessions from './sessions.ts';
import type { SessionInfo } from './sessions.ts';

// Logs once when lease renewal starts to fail, and once when it works again.

export class LeaseOutageLogger {
  readonly #options: Pick<ClusterOptions, 'clock' | 'logger'>;
  /** When the outage began, in monotonic time. */
  #since: number | undefined;

  constructor(options: Pick<ClusterOptions, 'clock' | 'logger'>) {
    this.#options = options;
  }

  onFailure(error: unknown): void {
    if (this.#since !== undefined) return;
    const { clock, logger } = this.#options;
    this.#since = clock.monotonic();
    logger.error(
      { event: 'cluster.lease_renewal_failed', err: error },
      'lease renewal in PostgreSQL failed, will retry',
    );
  }

  onSuccess(): void {
    if (this.#since === undefined) return;
    const { clock, logger } = this.#options;
    const ms = Math.round(clock.monotonic() - this.#since);
    this.#since = undefined;
    logger.info({ event: 'cluster.lease_renewed', ms }, 'lease renewal works again');
  }
}

// Tracks this process's lease on the local clock. While the lease is held, no other process can take over its
// partitions.
//
//   held --not renewed in time--> lapsed --renewed and caught up with the metadata--> held
//
// Invariant: the lease expires locally no later than in PostgreSQL. This keeps the process from serving stale
// responses. Durability does not depend on it, because commits are fenced.

export class LocalLease {
  readonly #clock: Clock;
  readonly #leaseMs: number;
  /** When the lease expires, in monotonic time. */
  #expiresAt = -Infinity;
  #timer: Timer | undefined;
  #lapsed = false;
  onLapseChange: (lapsed: boolean) => void = () => {};

  constructor(clock: Clock, leaseMs: number) {
    this.#clock = clock;
    this.#leaseMs = leaseMs;
  }

  get isLapsed(): boolean {
    return this.#lapsed;
  }

  /**
   * Whether the lease is valid now. This reads the clock and does not rely on the timer alone, because a
   * process that resumes from a pause handles requests before its timers fire.
   */
  get isHeld(): boolean {
    return !this.#lapsed && this.#clock.monotonic() < this.#expiresAt;
  }

  /**
   * Records that PostgreSQL has granted or renewed the lease.
   * @param requestedAt the monotonic time at which the request was sent. The local lease starts at this time,
   *   so it expires no later than the lease in PostgreSQL.
   */
  extendFrom(requestedAt: number): void {
    this.stop();
    this.#expiresAt = requestedAt + this.#leaseMs;
    const remainingMs = Math.max(0, this.#expiresAt - this.#clock.monotonic());
    this.#timer = this.#clock.setTimer(remainingMs, () => this.#setLapsed(true));
  }

  /**
   * Records that this process has caught up with the metadata, which ends the lapsed state. Has no effect if
   * the lease has expired again in the meantime.
   */
  markCaughtUp(): void {
    if (this.#clock.monotonic() < this.#expiresAt) this.#setLapsed(false);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #setLapsed(lapsed: boolean): void {
    if (lapsed === this.#lapsed) return;
    this.#lapsed = lapsed;
    this.onLapseChange(lapsed);
  }
}

const RENEWALS_PER_LEASE = 6;

/** Delay between two steps of moving leadership to a new broker. */
const REBALANCE_STEP_MS = 400;
/**
 * The limit on the partitions that one rebalancing step moves. A step may move a quarter of the remaining
 * partitions if that is more.
 */
const MOVES_PER_STEP = 6;

export interface ClusterMemberDeps {
  readonly metadata: PostgresMetadataStore;
  /** The ID of the data directory (not its path). */
  readonly directory: string;
  readonly host: string;
  /** Called after each renewal. */
  readonly onRenewed: () => void;
}

export class ClusterMember implements Cluster {
  readonly metadata: PostgresMetadataStore;
  readonly #options: ClusterOptions;
  readonly #deps: ClusterMemberDeps;
  #brokerIds: readonly number[] = [];
  #brokers: readonly BrokerImage[] = [];
  #session = '';
  #secret = '';
  readonly members: Cluster['members'];
  #renewals = 0;
  /** When the current unbroken series of renewals began, in monotonic time. */
  #steadySince = 0;
  /** When the lease was last renewed, in monotonic time. */
  #renewedAt = -Infinity;
  readonly #outage: LeaseOutageLogger;
  #timer: Timer | undefined;
  /** A dedicated connection for renewals. */
  readonly #renewalConnection: OrderedQueries;
  #renewing: Promise<void> = Promise.resolve();
  /** The background task in progress, if any. */
  #task: Promise<void> | undefined;
  /** True if the session was evicted and the brokers have not rejoined yet. */
  #evicted = false;
  /** True if the brokers are serving but leadership has not been rebalanced to them yet. */
  #needsRebalance = false;
  readonly #lease: LocalLease;
  #unopened: () => readonly string[] = () => [];
  #ended = false;

  constructor(options: ClusterOptions, deps: ClusterMemberDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#renewalConnection = options.database.ordered();
    this.#outage = new LeaseOutageLogger(options);
    this.#lease = new LocalLease(options.clock, options.leaseMs);
    this.metadata = deps.metadata;
    // Use getters, because the id and the secret change each time the process rejoins.
    const current = (): { id: string; secret: string } => ({ id: this.#session, secret: this.#secret });
    this.members = {
      get id() {
        return current().id;
      },
      get secret() {
        return current().secret;
      },
      // If the lookup fails, the peer is treated as unknown and will retry.
      findSecret: (id) => sessions.findSessionSecret(options.database, id).catch(ignoreDatabaseError),
    };
  }

  get brokerIds(): readonly number[] {
    return this.#brokerIds;
  }

  get session(): sessions.KnownSession {
    return { id: this.#session, renewals: this.#renewals };
  }

  /**
   * Registers a session. It replaces the session of any previous process that used this data directory.
   * @throws ClusterError, DatabaseError, MetadataError (rejects)
   */
  async begin(): Promise<void> {
    await this.#register(true);
    this.#scheduleRenewal();
  }

  async join(brokers: readonly BrokerImage[]): Promise<void> {
    await this.#join(brokers);
    this.#brokers = brokers;
  }

  async ready(): Promise<void> {
    this.#needsRebalance = true;
    // If this fails, the other brokers keep leading, and rebalancing is retried after the next renewal.
    await this.#rebalanceLeaders().catch((error: unknown) => this.#handleError(error));
  }

  /**
   * Moves leadership to this process gradually, starting with one partition. A process that has just started
   * is slow. If all partitions moved in one step, clients would have to wait until it had opened all of them.
   */
  async #rebalanceLeaders(): Promise<void> {
    const { clock, config } = this.#options;
    const options = { rebalance: config.autoLeaderRebalanceEnable, newcomers: this.#brokerIds };
    for (let step = 1, hasMoreMoves = true; hasMoreMoves && !this.#ended; step *= 2) {
      hasMoreMoves = await this.metadata.propose((image) => {
        const changes = planMembershipChange(image, [...image.brokers.values()], options);
        const moves = changes.filter((change) => movesLeader(image, change));
        const moveCount = Math.min(step, Math.max(MOVES_PER_STEP, Math.ceil(moves.length / 4)));
        const deferred = new Set(moves.slice(moveCount));
        return {
          changes: changes.filter((change) => change.kind !== 'brokers-set' && !deferred.has(change)),
          response: deferred.size > 0,
        };
      });
      if (hasMoreMoves) await sleep(clock, REBALANCE_STEP_MS);
    }
    this.#needsRebalance = false;
  }

  async leave(): Promise<void> {
    if (this.#ended) return;
    await this.#stop();
    try {
      await this.#endSession({ id: this.#session, brokerIds: this.#brokerIds }, false);
    } catch (error) {
      if (!(error instanceof MetadataError)) throw error;
      this.#options.logger.warn(
        { event: 'cluster.leave_failed', err: error },
        'leaving the cluster failed, the lease will expire instead',
      );
    }
  }

  async close(): Promise<void> {
    // If the brokers never joined, startup has failed. Leave now, so that other processes need not wait for
    // the lease to expire.
    if (this.#brokers.length === 0) await this.leave();
    await this.#stop();
    this.#renewalConnection.close();
    await this.metadata.close();
  }

  onClusterUnreachable(callback: (unreachable: boolean) => void): void {
    this.#lease.onLapseChange = callback;
  }

  reportUnopened(partitions: () => readonly string[]): void {
    this.#unopened = partitions;
  }

  get holdsLease(): boolean {
    return this.#lease.isHeld;
  }

  async #stop(): Promise<void> {
    this.#ended = true;
    this.#timer?.cancel();
    this.#lease.stop();
    await this.#renewing;
    await this.#task;
  }

  #scheduleRenewal(): void {
    if (this.#ended) return;
    const { clock, leaseMs } = this.#options;
    this.#timer = clock.setTimer(leaseMs / RENEWALS_PER_LEASE, () => {
      this.#renewing = this.#renew().finally(() => this.#scheduleRenewal());
    });
  }

  /** Renews the lease, and starts any background task that is due. Never rejects. */
  async #renew(): Promise<void> {
    const { clock, database, leaseMs } = this.#options;
    const requestedAt = clock.monotonic();
    const session = this.#session;
    const state = { seen: this.metadata.position.version, unopened: this.#unopened() };
    try {
      const renewed = await sessions.renewSession(
        this.#renewalConnection,
        session,
        leaseMs,
        state,
        leaseMs / 2,
      );
      this.#outage.onSuccess();
      this.metadata.observeHead(renewed);
      const isSteady = this.#recordRenewal();
      // This process has started a new session in the meantime. The renewal applied to the old one, so ignore
      // it.
      if (session !== this.#session) return;
      if (renewed.renewals === null) this.#runInBackground(() => this.#rejoin());
      else {
        if (renewed.renewals <= this.#renewals)
          throw lostHistoryError(database.name, 'the last lease renewal');
        this.#renewals = renewed.renewals;
        this.#lease.extendFrom(requestedAt);
        if (this.#evicted) this.#runInBackground(() => this.#rejoin());
        else if (this.#lease.isLapsed) this.#runInBackground(() => this.#resumeAfterOutage());
        else if (this.#needsRebalance) this.#runInBackground(() => this.#rebalanceLeaders());
        else if (renewed.othersOver && isSteady) this.#runInBackground(() => this.#evictExpiredSessions());
      }
      this.#deps.onRenewed();
    } catch (error) {
      this.#handleError(error);
    }
  }

  /**
   * Runs `work` unless another background task is running. If `work` is skipped, the next renewal triggers it
   * again.
   */
  #runInBackground(work: () => Promise<void>): void {
    this.#task ??= work()
      .catch((error: unknown) => this.#handleError(error))
      .finally(() => {
        this.#task = undefined;
      });
  }

  #handleError(error: unknown): void {
    if (error instanceof ClusterError) this.#options.onFatal(error);
    else this.#outage.onFailure(error);
  }

  /**
   * Records a successful renewal. Returns true if renewals have succeeded without a gap for a full lease
   * period.
   */
  #recordRenewal(): boolean {
    const { clock, leaseMs } = this.#options;
    const now = clock.monotonic();
    if (now - this.#renewedAt > leaseMs / 2) this.#steadySince = now;
    this.#renewedAt = now;
    return now - this.#steadySince >= leaseMs;
  }

  async #evictExpiredSessions(): Promise<void> {
    for (const other of await sessions.findExpiredSessions(this.#options.database)) {
      if (!(await this.#endSession(other, true))) continue;
      const { host, brokerIds } = other;
      this.#options.logger.warn(
        { event: 'cluster.lease_expired', host, brokerIds },
        'broker lease expired, partition leadership reassigned',
      );
    }
  }

  async #rejoin(): Promise<void> {
    if (!this.#evicted) {
      this.#evicted = true;
      this.#options.logger.warn({ event: 'cluster.rejoining' }, 'own lease expired, rejoining the cluster');
    }
    if (this.#brokers.length === 0) await this.#register(false);
    else {
      await this.#join(this.#brokers);
      this.#needsRebalance = true;
    }
    this.#evicted = false;
    await this.#resumeAfterOutage();
    // Rebalance last, so that other brokers keep leading until this process serves clients again.
    if (this.#needsRebalance) await this.#rebalanceLeaders();
  }

  /**
   * Catches up with the metadata, because leadership might have moved during the outage. Then lets the
   * process serve clients again.
   */
  async #resumeAfterOutage(): Promise<void> {
    await this.metadata.propose(() => ({ changes: [], response: undefined }));
    this.#lease.markCaughtUp();
  }

  /**
   * The data directory's ID and location. The ID alone is ambiguous, because a copy of the directory has the
   * same ID and might be in use by another process.
   */
  get #directoryIdentity(): string {
    const { directory, host } = this.#deps;
    return `${directory} ${host}:${this.#options.directory}`;
  }

  /**
   * Starts a session.
   * @param replacePrevious if true, earlier sessions of this data directory are ended immediately. Their
   *   process must have exited, because this process holds the directory lock.
   */
  async #register(replacePrevious: boolean): Promise<void> {
    const { clock, leaseMs } = this.#options;
    const renewals = new Map<string, number>();
    for (;;) {
      const others = await this.#beginSession();
      if (others.length === 0) return;
      const isDead = ({ ended, folder: directory }: SessionInfo): boolean =>
        ended || (replacePrevious && directory === this.#directoryIdentity);
      for (const other of others.filter(isDead)) await this.#endSession(other, other.ended);
      const possiblyLive = others.filter((other) => !isDead(other));
      for (const other of possiblyLive) {
        if (other.renewals > (renewals.get(other.id) ?? other.renewals)) throw brokerIdsInUseError(other);
        renewals.set(other.id, other.renewals);
      }
      if (possiblyLive.length === 0) continue;
      // Wait until each conflicting session either expires or is renewed. A renewal proves that its process
      // is alive.
      await sleep(clock, leaseMs / RENEWALS_PER_LEASE);
    }
  }

  /**
   * Starts a session, unless other sessions hold the broker ids. In that case it changes nothing and returns
   * those sessions.
   */
  async #beginSession(): Promise<readonly SessionInfo[]> {
    const { clock, database, random, leaseMs, brokers, firstBrokerId, program = '' } = this.#options;
    const { directory, host } = this.#deps;
    const requestedAt = clock.monotonic();
    const id = newUuid(random);
    const secret = newUuid(random);
    let others: readonly SessionInfo[] = [];
    const idsTaken = new Error('the ids are taken');
    try {
      await database.transaction(async (queries) => {
        const brokerIds = await sessions.acquireBrokerIds(queries, directory, brokers, firstBrokerId);
        others = await sessions.sessionsWithIds(queries, brokerIds);
        if (others.length > 0) throw idsTaken;
        const schemaVersion = MIGRATIONS.length;
        const session = {
          id,
          folder: this.#directoryIdentity,
          host,
          program,
          schemaVersion,
          brokerIds,
          secret,
        };
        if (!(await sessions.beginSession(queries, session, leaseMs))) throw outdatedError();
        this.#brokerIds = brokerIds;
      });
    } catch (error) {
      if (error !== idsTaken) throw error;
      return others;
    }
    this.#session = id;
    this.#secret = secret;
    this.#renewals = 0;
    this.#lease.extendFrom(requestedAt);
    return [];
  }

  async #join(brokers: readonly BrokerImage[]): Promise<void> {
    const sessionEnded = new Error('the session has ended');
    try {
      await this.metadata.propose(
        (image) => this.#withBrokers(image, this.#brokerIds, brokers),
        async (queries) => {
          if (!(await sessions.lockSession(queries, this.#session))) throw sessionEnded;
        },
      );
    } catch (error) {
      if (error !== sessionEnded) throw error;
      await this.#register(false);
      await this.#join(brokers);
    }
  }

  /**
   * Ends a session and removes its brokers from the metadata. Returns false if nothing was changed.
   * @param onlyIfExpired if true, the session is ended only if its lease has expired
   */
  async #endSession(
    session: Pick<SessionInfo, 'id' | 'brokerIds'>,
    onlyIfExpired: boolean,
  ): Promise<boolean> {
    const notEnded = new Error('the session was renewed or no longer exists');
    try {
      await this.metadata.propose(
        (image) => this.#withBrokers(image, session.brokerIds, []),
        async (queries) => {
          if (!(await sessions.endSession(queries, session.id, onlyIfExpired))) throw notEnded;
        },
      );
      return true;
    } catch (error) {
      if (error !== notEnded) throw error;
      return false;
    }
  }

  /** Returns the changes that remove the brokers listed in `ids` from the metadata and add `brokers`. */
  #withBrokers(
    image: MetadataImage,
    ids: readonly number[],
    brokers: readonly BrokerImage[],
  ): { readonly changes: readonly MetadataChange[]; readonly response: undefined } {
    const others = [...image.brokers.values()].filter(({ id }) => !ids.includes(id));
    const all = [...others, ...brokers].toSorted((a, b) => a.id - b.id);
    return { changes: planMembershipChange(image, all, { rebalance: false }), response: undefined };
  }
}

function movesLeader({ topics }: MetadataImage, change: MetadataChange): boolean {
  if (change.kind !== 'partition-changed') return false;
  return topics.get(change.topic)?.partitions[change.partition]?.leader !== change.state.leader;
}

function ignoreDatabaseError(error: unknown): undefined {
  if (!(error instanceof DatabaseError)) throw error;
}
