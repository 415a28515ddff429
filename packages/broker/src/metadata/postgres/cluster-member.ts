// Manages this process's cluster membership: its session, the session's lease, and its brokers in the
// metadata.
//
//   register --> join --> ready --> renew, renew ... --> leave
//                  ^         |
//                  |         v  the lease expired, and other processes took over its partitions
//                  +--- register again
//
// Each renewal also checks for other expired leases. An expired session is evicted: it is deleted and its
// brokers are removed from the metadata in one transaction. After a PostgreSQL outage longer than a lease,
// all leases have expired although every process is alive. A process therefore evicts others only after it
// has itself renewed without a gap for a full lease period, which gives them time to do the same.
//
// Invariants:
// - A broker is in the metadata only while its process has a session.
// - Renewal never waits for a shared connection or for other cluster work, which runs in the background.
import type { Timer } from '@moldau/runtime';
import { DatabaseError, type OrderedQueries } from '../../database/database.ts';
import { MIGRATIONS } from '../../database/schema.ts';
import type { BrokerImage, MetadataImage } from '../../image/image.ts';
import type { MetadataChange } from '../../image/change.ts';
import { brokersForRun } from '../brokers-for-run.ts';
import { MetadataError } from '../metadata-store.ts';
import { newUuid } from '../new-id.ts';
import { ClusterError, inUse, lostHistory, outdated, type Cluster, type ClusterOptions } from './cluster.ts';
import { LeaseOutage } from './lease-outage.ts';
import { OwnLease } from './own-lease.ts';
import type { PostgresMetadataStore } from './postgres-metadata-store.ts';
import * as sessions from './sessions.ts';
import type { OtherSession } from './sessions.ts';

const RENEWALS = 6;

/** Delay between two steps of moving leadership to a new broker. */
const SHARE_STEP_MS = 400;
/** Partitions moved per step, or a quarter of the remaining ones if that is more. */
const MOVES_AT_ONCE = 6;

export interface Membership {
  readonly metadata: PostgresMetadataStore;
  /** The id of the data directory. */
  readonly folder: string;
  readonly host: string;
  /** Called after each renewal. */
  readonly onRenewed: () => void;
}

export class ClusterMember implements Cluster {
  readonly metadata: PostgresMetadataStore;
  readonly #options: ClusterOptions;
  readonly #membership: Membership;
  #brokerIds: readonly number[] = [];
  #brokers: readonly BrokerImage[] = [];
  #session = '';
  #secret = '';
  readonly members: Cluster['members'];
  #renewals = 0;
  /** Start of the current gap-free run of renewals. `#renewedAt` is the time of the latest one. */
  #steadySince = 0;
  #renewedAt = -Infinity;
  readonly #outage: LeaseOutage;
  #timer: Timer | undefined;
  /** A dedicated connection for renewals. */
  readonly #own: OrderedQueries;
  #renewing: Promise<void> = Promise.resolve();
  /** The background task in progress, if any. */
  #task: Promise<void> | undefined;
  /** True if the session was evicted and the brokers have not rejoined yet. */
  #isOut = false;
  /** True if the brokers are serving but leadership has not been rebalanced to them yet. */
  #wantsShare = false;
  readonly #lease: OwnLease;
  #unopened: () => readonly string[] = () => [];
  #ended = false;

  constructor(options: ClusterOptions, membership: Membership) {
    this.#options = options;
    this.#membership = membership;
    this.#own = options.database.ordered();
    this.#outage = new LeaseOutage(options);
    this.#lease = new OwnLease(options.clock, options.leaseMs);
    this.metadata = membership.metadata;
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
      secretOf: (id) => sessions.secretOf(options.database, id).catch(noneWhileAway),
    };
  }

  get brokerIds(): readonly number[] {
    return this.#brokerIds;
  }

  get session(): sessions.KnownSession {
    return { id: this.#session, renewals: this.#renewals };
  }

  /**
   * Registers a session, replacing that of the previous process with this data directory. @throws
   * ClusterError, DatabaseError, MetadataError (rejects)
   */
  async begin(): Promise<void> {
    await this.#register(true);
    this.#renewLater();
  }

  async join(brokers: readonly BrokerImage[]): Promise<void> {
    await this.#join(brokers);
    this.#brokers = brokers;
  }

  async ready(): Promise<void> {
    this.#wantsShare = true;
    // On failure, other brokers keep leading and the next renewal retries.
    await this.#takeShare().catch((error: unknown) => this.#failed(error));
  }

  /**
   * Moves leadership to this process gradually, starting with one partition. A process that has just started
   * is slow, and clients would otherwise wait for all partitions to open.
   */
  async #takeShare(): Promise<void> {
    const { clock, settings } = this.#options;
    const options = { rebalance: settings.autoLeaderRebalanceEnable, newcomers: this.#brokerIds };
    for (let step = 1, left = true; left && !this.#ended; step *= 2) {
      left = await this.metadata.propose((image) => {
        const changes = brokersForRun(image, [...image.brokers.values()], options);
        const moves = changes.filter((change) => movesLeader(image, change));
        const now = Math.min(step, Math.max(MOVES_AT_ONCE, Math.ceil(moves.length / 4)));
        const stay = new Set(moves.slice(now));
        return {
          changes: changes.filter((change) => change.kind !== 'brokers-set' && !stay.has(change)),
          answer: stay.size > 0,
        };
      });
      if (left) await new Promise<void>((resolve) => clock.setTimer(SHARE_STEP_MS, resolve));
    }
    this.#wantsShare = false;
  }

  async leave(): Promise<void> {
    if (this.#ended) return;
    await this.#stop();
    try {
      await this.#end({ id: this.#session, brokerIds: this.#brokerIds }, false);
    } catch (error) {
      if (!(error instanceof MetadataError)) throw error;
      this.#options.logger.warn(
        { event: 'cluster.leave_failed', err: error },
        'leaving the cluster failed, the lease will expire instead',
      );
    }
  }

  async close(): Promise<void> {
    // Startup failed. Leave now, so that others need not wait for the lease to expire.
    if (this.#brokers.length === 0) await this.leave();
    await this.#stop();
    this.#own.close();
    await this.metadata.close();
  }

  onSilence(callback: (silent: boolean) => void): void {
    this.#lease.onSilence = callback;
  }

  showUnopened(partitions: () => readonly string[]): void {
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

  #renewLater(): void {
    if (this.#ended) return;
    const { clock, leaseMs } = this.#options;
    this.#timer = clock.setTimer(leaseMs / RENEWALS, () => {
      this.#renewing = this.#renew().finally(() => this.#renewLater());
    });
  }

  /** Never rejects. */
  async #renew(): Promise<void> {
    const { clock, database, leaseMs } = this.#options;
    const askedAt = clock.monotonic();
    const session = this.#session;
    const state = { seen: this.metadata.link.version, unopened: this.#unopened() };
    try {
      const renewed = await sessions.renewSession(this.#own, session, leaseMs, state, leaseMs / 2);
      this.#outage.worked();
      this.metadata.endsAt(renewed);
      const isSteady = this.#isSteady();
      // A newer session has started in the meantime and has its own lease.
      if (session !== this.#session) return;
      if (renewed.renewals === null) this.#do(() => this.#joinAnew());
      else {
        if (renewed.renewals <= this.#renewals) throw lostHistory(database.name, 'the last lease');
        this.#renewals = renewed.renewals;
        this.#lease.runsFrom(askedAt);
        if (this.#isOut) this.#do(() => this.#joinAnew());
        else if (this.#lease.isSilent) this.#do(() => this.#hearAgain());
        else if (this.#wantsShare) this.#do(() => this.#takeShare());
        else if (renewed.othersOver && isSteady) this.#do(() => this.#endOthers());
      }
      this.#membership.onRenewed();
    } catch (error) {
      this.#failed(error);
    }
  }

  /** Runs one background task at a time. A skipped task is triggered again by the next renewal. */
  #do(work: () => Promise<void>): void {
    this.#task ??= work()
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        this.#task = undefined;
      });
  }

  #failed(error: unknown): void {
    if (error instanceof ClusterError) this.#options.onFatal(error);
    else this.#outage.failed(error);
  }

  /** Returns true if renewals have succeeded without a gap for a full lease period. */
  #isSteady(): boolean {
    const { clock, leaseMs } = this.#options;
    const now = clock.monotonic();
    if (now - this.#renewedAt > leaseMs / 2) this.#steadySince = now;
    this.#renewedAt = now;
    return now - this.#steadySince >= leaseMs;
  }

  async #endOthers(): Promise<void> {
    for (const other of await sessions.sessionsThatAreOver(this.#options.database)) {
      if (!(await this.#end(other, true))) continue;
      const { host, brokerIds } = other;
      this.#options.logger.warn(
        { event: 'cluster.lease_expired', host, brokerIds },
        'broker lease expired, partition leadership reassigned',
      );
    }
  }

  async #joinAnew(): Promise<void> {
    if (!this.#isOut) {
      this.#isOut = true;
      this.#options.logger.warn(
        { event: 'cluster.rejoining' }, 'own lease expired, rejoining the cluster',
      );
    }
    if (this.#brokers.length === 0) await this.#register(false);
    else {
      await this.#join(this.#brokers);
      this.#wantsShare = true;
    }
    this.#isOut = false;
    await this.#hearAgain();
    // Other brokers keep leading until this process serves clients again.
    if (this.#wantsShare) await this.#takeShare();
  }

  /** Catches up with the metadata before resuming, because leadership may have moved. */
  async #hearAgain(): Promise<void> {
    await this.metadata.propose(() => ({ changes: [], answer: undefined }));
    this.#lease.heardAgain();
  }

  /**
   * The data directory's id and location. The id alone is ambiguous, because a copy of the directory has the
   * same id and may be in use.
   */
  get #home(): string {
    const { folder, host } = this.#membership;
    return `${folder} ${host}:${this.#options.folder}`;
  }

  /**
   * Starts a session. @param replacePrevious immediately end earlier sessions of this data directory. Their
   * process is dead, because this one holds the directory lock.
   */
  async #register(replaces: boolean): Promise<void> {
    const { clock, leaseMs } = this.#options;
    const renewals = new Map<string, number>();
    for (;;) {
      const others = await this.#beginSession();
      if (others.length === 0) return;
      const isDead = ({ ended, folder }: OtherSession): boolean =>
        ended || (replaces && folder === this.#home);
      for (const other of others.filter(isDead)) await this.#end(other, other.ended);
      const unclear = others.filter((other) => !isDead(other));
      for (const other of unclear) {
        if (other.renewals > (renewals.get(other.id) ?? other.renewals)) throw inUse(other);
        renewals.set(other.id, other.renewals);
      }
      if (unclear.length === 0) continue;
      // Wait until each remaining session either expires or is renewed.
      await new Promise<void>((resolve) => {
        clock.setTimer(leaseMs / RENEWALS, resolve);
      });
    }
  }

  /**
   * Starts a session, unless other sessions hold the broker ids. In that case it changes nothing and returns
   * those sessions.
   */
  async #beginSession(): Promise<readonly OtherSession[]> {
    const { clock, database, random, leaseMs, brokers, brokerIds: first, program = '' } = this.#options;
    const { folder, host } = this.#membership;
    const askedAt = clock.monotonic();
    const id = newUuid(random);
    const secret = newUuid(random);
    let others: readonly OtherSession[] = [];
    const taken = new Error('the ids are taken');
    try {
      await database.transaction(async (queries) => {
        const brokerIds = await sessions.takeBrokerIds(queries, folder, brokers, first);
        others = await sessions.sessionsWithIds(queries, brokerIds);
        if (others.length > 0) throw taken;
        const schemaVersion = MIGRATIONS.length;
        const session = { id, folder: this.#home, host, program, schemaVersion, brokerIds, secret };
        if (!(await sessions.beginSession(queries, session, leaseMs))) throw outdated();
        this.#brokerIds = brokerIds;
      });
    } catch (error) {
      if (error !== taken) throw error;
      return others;
    }
    this.#session = id;
    this.#secret = secret;
    this.#renewals = 0;
    this.#lease.runsFrom(askedAt);
    return [];
  }

  async #join(brokers: readonly BrokerImage[]): Promise<void> {
    const gone = new Error('the session has ended');
    try {
      await this.metadata.propose(
        (image) => this.#withBrokers(image, this.#brokerIds, brokers),
        async (queries) => {
          if (!(await sessions.holdSession(queries, this.#session))) throw gone;
        },
      );
    } catch (error) {
      if (error !== gone) throw error;
      await this.#register(false);
      await this.#join(brokers);
    }
  }

  /**
   * Ends a session and removes its brokers from the metadata. Returns false if nothing was changed. @param
   * onlyIfExpired end it only if its lease has expired
   */
  async #end(session: Pick<OtherSession, 'id' | 'brokerIds'>, ifOver: boolean): Promise<boolean> {
    const stays = new Error('the session was renewed or no longer exists');
    try {
      await this.metadata.propose(
        (image) => this.#withBrokers(image, session.brokerIds, []),
        async (queries) => {
          if (!(await sessions.endSession(queries, session.id, ifOver))) throw stays;
        },
      );
      return true;
    } catch (error) {
      if (error !== stays) throw error;
      return false;
    }
  }

  /** Returns the changes that replace the brokers with these `ids` by `brokers`. */
  #withBrokers(
    image: MetadataImage,
    ids: readonly number[],
    brokers: readonly BrokerImage[],
  ): { readonly changes: readonly MetadataChange[]; readonly answer: undefined } {
    const others = [...image.brokers.values()].filter(({ id }) => !ids.includes(id));
    const all = [...others, ...brokers].toSorted((a, b) => a.id - b.id);
    return { changes: brokersForRun(image, all, { rebalance: false }), answer: undefined };
  }
}

function movesLeader({ topics }: MetadataImage, change: MetadataChange): boolean {
  if (change.kind !== 'partition-changed') return false;
  return topics.get(change.topic)?.partitions[change.partition]?.leader !== change.state.leader;
}

function noneWhileAway(error: unknown): undefined {
  if (!(error instanceof DatabaseError)) throw error;
}
