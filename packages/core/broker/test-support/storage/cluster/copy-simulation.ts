// A cluster simulation in which the database is copied, restored and failed over while requests fail, brokers
// crash and PostgreSQL's clock jumps. All random choices derive from the seed.
//
// The checker verifies that:
// - the database that owns the bucket references only objects that exist;
// - the same holds for every backup of an owner that is younger than the grace period;
// - a dump or a recovered backup never serves, and neither does any copy while a healthy original has a
//   bucket;
// - an acknowledged batch is in the final log, unless a loss was reported and the operator accepted it;
// - a failover to a synchronous standby needs no operator, if a broker or its data directory has survived;
// - if all brokers survive a failover, only the partitions that have lost records stay offline.
import { batchBaseOffset, batchLastOffset, batchPositions } from '@moldau/protocol/records';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { objectKey } from '../../../src/storage/cluster/object-ids.ts';
import { assessTakeover, claimBucket } from '../../../src/storage/cluster/ownership/claim-bucket.ts';
import { Revisions } from '../../../src/storage/cluster/ownership/revisions.ts';
import { createRecord } from '../../../src/storage/cluster/ownership/judge-server.ts';
import type { LogEnd } from '../../../src/storage/cluster/ownership/ownership-tables.ts';
import type { Standbys } from '../../../src/storage/postgres/synchronous-standby.ts';
import type { Swarm } from '../../simulation/swarm.ts';
import { range, TOPIC_ID } from '../log-fixture.ts';
import { databaseFaults } from './faulty-connection.ts';
import {
  BROKERS,
  INTERVAL_MS,
  SimulatedBrokers,
  type SimulatedEnvironment,
  type SimulatedGuards,
  STORE_ID,
} from './simulated-brokers.ts';
import { type CopyKind, NO_STANDBYS, SimulatedDatabase } from './simulated-database.ts';
import { SimulatedSequencer } from './simulated-sequencer.ts';
import { type Append, ID_AT, type Leadership } from './simulation.ts';
import { varyConfig } from './vary-config.ts';

const KB = 1024;
const GRACE_MS = 15_000;
const EVENTS = 3;
const EVENT_KINDS = ['copy', 'failover', 'restore', 'restart'] as const;
export type EventKind = (typeof EVENT_KINDS)[number] | 'old-standby';
/** Long enough for a probation, and for a copy to delete objects if nothing stops it. */
const EVENT_MS = 25_000;
const CLOCK_JUMP_MS = 86_400_000;
const RECOVERY_LIMIT_MS = 120_000;
const COPY_KINDS: readonly CopyKind[] = ['dump', 'snapshot', 'promotion', 'recovery'];
const TOPOLOGIES: readonly Standbys[] = [
  { synchronous: [], asynchronous: ['replica'] },
  { synchronous: ['standby'], asynchronous: [] },
  { synchronous: ['standby'], asynchronous: ['replica'] },
];

const CONFIG = {
  inlineMaxBytes: KB,
  objectBytes: 8 * KB,
  tailMaxBytes: 16 * KB,
  snapshotIntervalMs: 3000,
  reservedObjects: 8,
  reservationMs: 2000,
  mergeIntervalMs: 1000,
  mergeMinRows: 4,
  mergedMaxBytes: 64 * KB,
  mergedInlineMaxBytes: KB,
  gcIntervalMs: 2000,
  intentMs: 5000,
  graceMs: 1000,
};

export interface CopySimulationOptions {
  readonly swarm: Swarm;
  readonly disabled?: SimulatedGuards;
  /** Default: three events drawn from the seed, and with a bucket then `old-standby`. */
  readonly events?: readonly EventKind[];
  /** Default: drawn from the seed. */
  readonly hasBucket?: boolean;
}

export interface CopySimulationResult {
  readonly problems: readonly string[];
  /** How often each kind of event and outcome occurred. */
  readonly counts: Readonly<Record<string, number>>;
}

export function simulateCopies(options: CopySimulationOptions): Promise<CopySimulationResult> {
  return new CopySimulation(options).run(options.events);
}

class CopySimulation {
  readonly #environment: SimulatedEnvironment;
  readonly #graceMs: number;
  readonly #standbys: Standbys;
  /** The brokers that clients use. */
  #production: SimulatedBrokers;
  /** Appends that must survive if they were acknowledged. */
  #appends: Append[] = [];
  #nextId = 1;
  /** Brokers that clients still write to, although what they acknowledge is not protected. */
  #strays: SimulatedBrokers[] = [];
  #backups: { readonly atMs: number; readonly objects: ReadonlySet<string> }[] = [];
  /** A primary that has lost its brokers. It owns the bucket until its standby wins a revision. */
  #formerPrimary: SimulatedDatabase | undefined;
  /** A standby that the brokers use, and that can reference deleted objects unless it wins a revision. */
  #oldStandby: { readonly database: SimulatedDatabase; readonly revision: number } | undefined;
  #postgresSkewMs = 0;
  readonly #problems = new Set<string>();
  readonly #counts: Record<string, number> = {};
  #isProducing = true;

  constructor({
    swarm,
    disabled = {},
    hasBucket = swarm.limit('bucket', true, false),
  }: CopySimulationOptions) {
    const scheduler = SimulatedScheduler.fromSeed(swarm.seed);
    const random = scheduler.random.fork();
    const objects = new SimulatedObjectStore({ scheduler });
    this.#environment = {
      scheduler,
      random,
      objects,
      hasBucket,
      keepsDirectories: swarm.limit('data-directories', false, true),
      faults: databaseFaults(),
      config: varyConfig(swarm, CONFIG),
      disabled,
    };
    this.#graceMs = disabled.grace ? 0 : GRACE_MS;
    const postgresNow = (): number => scheduler.clock.now() + this.#postgresSkewMs;
    if (swarm.limit('clock-jumps', false, true))
      this.#every(20_000 + random.integer(100_000), () => (this.#postgresSkewMs += CLOCK_JUMP_MS));
    const database = new SimulatedDatabase(new SimulatedSequencer({}, postgresNow));
    this.#standbys = TOPOLOGIES[random.integer(TOPOLOGIES.length)]!;
    for (let partition = 0; partition < BROKERS; partition++) database.sequencer.lead(TOPIC_ID, partition, 0);
    this.#production = new SimulatedBrokers(this.#environment, database, this.#graceMs);
  }

  async run(chosen?: readonly EventKind[]): Promise<CopySimulationResult> {
    const { random } = this.#environment;
    this.#every(60, () => this.#produce());
    this.#every(1000, () => this.#checkObjects());
    const events = {
      copy: () => this.#copy(),
      failover: () => this.#failOver(),
      restore: () => this.#restore(),
      restart: () => this.#restart(),
      'old-standby': () => this.#promoteOldStandby(),
    };
    const drawn = Array.from({ length: EVENTS }, () => EVENT_KINDS[random.integer(EVENT_KINDS.length)]!);
    const last: EventKind[] = this.#environment.hasBucket ? ['old-standby'] : [];
    for (const kind of chosen ?? [...drawn, ...last]) {
      if (this.#problems.size > 0) break;
      await this.#recover();
      await this.#wait(2000 + random.integer(2 * INTERVAL_MS));
      await events[kind]();
      for (const brokers of this.#strays.splice(0)) brokers.stop();
    }
    await this.#recover();
    this.#isProducing = false;
    await this.#wait(1000);
    this.#checkObjects();
    for (const lead of this.#production.leaderships) await this.#checkLog(lead);
    return { problems: [...this.#problems], counts: this.#counts };
  }

  /** Brokers are started on a copy, often before the next revision. */
  async #copy(): Promise<void> {
    const { random } = this.#environment;
    const kind = COPY_KINDS[random.integer(COPY_KINDS.length)]!;
    const original = this.#production;
    const isOriginalHealthy = random.chance(0.6);
    // A copy taken while an advance is between its two writes shares the token with the original.
    if (random.chance(0.4)) await this.#waitUntil(() => original.database.row.nextToken !== null, 10);
    const database = original.database.copy(kind);
    const copyEnds = await database.logEnds(true);
    this.#count(database.row.nextToken === null ? `copy: ${kind}` : 'copy: in the middle of an advance');
    if (!isOriginalHealthy) {
      this.#injectFaults();
      original.reachesRevisions = random.chance(0.4);
    }
    await this.#wait(random.chance(0.7) ? 0 : random.integer(3 * INTERVAL_MS));
    const copy = new SimulatedBrokers(this.#environment, database, this.#graceMs);
    this.#strays.push(copy);
    await this.#wait(2 * EVENT_MS);
    original.reachesRevisions = true;
    const hasWon = database.row.revision > original.database.row.revision + 1;
    if (!copy.hasServed && hasWon && kind === 'promotion' && !isOriginalHealthy) {
      // The documented limit below also holds for a promoted replica, whose partitions are all in doubt.
      this.#count('copy in doubt won against a stalled original');
      await this.#switchTo(copy, copyEnds);
      return await this.#recover(true);
    }
    if (!copy.hasServed) return;
    const { hasBucket } = this.#environment;
    // Such a promotion would have stopped the commits of the original.
    const isLegitimate = kind === 'promotion' && this.#standbys.asynchronous.length === 0;
    if ((isOriginalHealthy && hasBucket) || !(kind === 'snapshot' || isLegitimate)) {
      this.#problems.add(`a copy (${kind}) served beside its original`);
      return;
    }
    // The documented limit of a cluster without a bucket. The two then have nothing in common.
    if (!hasBucket) return this.#count('a snapshot passed for a restart');
    // The documented limit: the original did not advance for a whole probation, so the copy may win.
    this.#count('copy won against a stalled original');
    await this.#switchTo(copy, copyEnds);
    await this.#wait(EVENT_MS);
  }

  /** The standby takes over. An asynchronous one is stale, and brokers may die with the primary. */
  async #failOver(): Promise<void> {
    const { random } = this.#environment;
    const brokers = this.#production;
    const { synchronous: names, asynchronous } = this.#standbys;
    const synchronous = asynchronous.length === 0 || (names.length > 0 && random.chance(0.5));
    this.#count(synchronous ? 'synchronous failover' : 'stale promotion');
    const standby = synchronous ? brokers.database : brokers.database.copy('promotion');
    await this.#wait(random.integer(random.chance(0.7) ? INTERVAL_MS / 4 : 3 * INTERVAL_MS));
    brokers.isDatabaseUp = false;
    this.#formerPrimary = brokers.database.copy('snapshot');
    const victims = range(0, BROKERS).filter(() => random.chance(0.4));
    for (const index of victims) brokers.crash(index);
    await this.#wait(100 + random.integer(INTERVAL_MS));
    if (synchronous) standby.restart('promotion');
    standby.standbys = NO_STANDBYS;
    brokers.database = standby;
    brokers.isDatabaseUp = true;
    if (random.chance(0.5)) this.#injectFaults();
    // The other standby follows the promoted one.
    await this.#wait(random.integer(3 * INTERVAL_MS));
    standby.standbys = { synchronous: synchronous ? asynchronous : names, asynchronous: [] };
    await this.#wait(EVENT_MS);
    if (victims.length === 0) await this.#checkDoubts(standby);
    // Only a witness can show that the standby was not cut off. See docs/internals/promotions.md.
    const hasWitness = victims.length < BROKERS || this.#environment.keepsDirectories;
    await this.#recover(!synchronous, !synchronous || !hasWitness);
  }

  /** All brokers survive the promotion of a standby that can lag by more than the grace period. */
  async #promoteOldStandby(): Promise<void> {
    const { random } = this.#environment;
    const brokers = this.#production;
    const primary = brokers.database;
    const standby = primary.copy('promotion');
    const lagMs = INTERVAL_MS + random.integer(random.chance(0.5) ? INTERVAL_MS : 3 * GRACE_MS);
    await this.#wait(lagMs);
    this.#oldStandby = { database: standby, revision: primary.row.revision + 1 };
    brokers.database = standby;
    if (random.chance(0.5)) this.#injectFaults();
    await this.#wait(EVENT_MS);
    await this.#checkDoubts(standby);
    this.#count(`old standby: ${standby.row.blocked ?? 'continued'}`);
    if (standby.row.blocked === null) return await this.#recover(true);
    // The operator returns to the primary, which has remained the owner unless the standby has won first.
    brokers.stop();
    await this.#switchTo(new SimulatedBrokers(this.#environment, primary, this.#graceMs));
    this.#strays = [];
    await this.#recover(standby.row.revision > primary.row.revision);
  }

  async #checkDoubts(database: SimulatedDatabase): Promise<void> {
    this.#clearFaults();
    await this.#wait(EVENT_MS);
    const lost = (await database.acknowledgedEnds()).map(({ partition }) => partition);
    if (
      database.row.blocked === null &&
      database.doubts.keys().some((partition) => !lost.includes(partition))
    )
      this.#problems.add('a complete partition is offline, although all brokers have survived');
  }

  /** A backup younger than the grace period takes over while the old cluster is still running. */
  async #restore(): Promise<void> {
    const { random } = this.#environment;
    this.#count('restore');
    const old = this.#production;
    const backup = old.database.copy(COPY_KINDS[random.integer(COPY_KINDS.length)]!);
    await this.#wait(random.integer(GRACE_MS - 2000));
    await this.#takeOver(backup);
    old.reachesRevisions = random.chance(0.5);
    await this.#switchTo(new SimulatedBrokers(this.#environment, backup, this.#graceMs));
    this.#injectFaults();
    await this.#wait(EVENT_MS);
  }

  /** Nothing is lost: PostgreSQL restarts and brokers crash, also between the two writes of an advance. */
  async #restart(): Promise<void> {
    const { random } = this.#environment;
    this.#count('restart');
    const brokers = this.#production;
    this.#injectFaults();
    for (let crashes = 0; crashes < 3; crashes++) {
      await this.#waitUntil(() => brokers.database.row.nextToken !== null, 10);
      await this.#wait(random.integer(100));
      for (let index = 0; index < BROKERS; index++) if (random.chance(0.7)) brokers.crash(index);
      if (random.chance(0.5)) brokers.database.restart();
      await this.#wait(random.integer(4 * INTERVAL_MS));
    }
  }

  /** Ends the faults and waits until production serves and advances. The operator acts if it does not. */
  async #recover(mayBeBlocked = false, mayBeInDoubt = mayBeBlocked): Promise<void> {
    this.#clearFaults();
    const brokers = this.#production;
    const { database } = brokers;
    const isBlocked = (): boolean => database.row.blocked !== null;
    // Requests that were lost take 10 s to time out.
    await this.#wait(11_000);
    const { revision } = database.row;
    const isHealthy = (): boolean =>
      brokers.leaderships.length + database.doubts.size === BROKERS &&
      (!this.#environment.hasBucket || database.row.revision > revision + 1);
    await this.#waitUntil(() => isHealthy() || isBlocked());
    if (database.doubts.size > 0 && !isBlocked()) {
      this.#count(`partitions in doubt: ${database.doubts.size}`);
      if (!mayBeInDoubt) this.#problems.add('partitions are in doubt, although nothing was lost');
      await this.#acceptLoss(database);
      await this.#waitUntil(() => isHealthy() || isBlocked());
    }
    if (isBlocked()) {
      this.#count(`blocked: ${database.row.blocked}`);
      if (!mayBeBlocked) this.#problems.add(`blocked as ${database.row.blocked}, although nothing was lost`);
      brokers.stop();
      await this.#wait(100);
      await this.#takeOver(database);
      await this.#switchTo(new SimulatedBrokers(this.#environment, database, this.#graceMs));
      await this.#waitUntil(() => this.#production.leaderships.length === BROKERS);
    }
    if (this.#production.leaderships.length < BROKERS) this.#problems.add('the cluster does not recover');
    database.standbys = this.#standbys;
  }

  /** `moldau takeover --accept-data-loss`, while the brokers run. */
  async #acceptLoss(database: SimulatedDatabase): Promise<void> {
    const { doubts, sequencer } = database;
    const ends = await database.logEnds(true);
    this.#appends = this.#appends.filter(
      ({ partition, lastOffset }) => !doubts.has(partition) || lastOffset < ends[partition]!.endOffset,
    );
    const accepted = ends.filter(({ partition }) => doubts.has(partition));
    for (const { partition, leaderEpoch } of accepted) sequencer.lead(TOPIC_ID, partition, leaderEpoch + 1);
    await database.endDoubts(accepted);
  }

  /** `moldau takeover --accept-data-loss`. */
  async #takeOver(database: SimulatedDatabase): Promise<void> {
    const { scheduler, objects, random, hasBucket } = this.#environment;
    const revisions = hasBucket ? new Revisions(objects, STORE_ID) : undefined;
    const { seen, isLossless } = await scheduler.run(assessTakeover(database, revisions));
    if (isLossless) this.#problems.add('a takeover from a running cluster claims to be lossless');
    await database.block(seen, 'takeover', []);
    const claim = async () => revisions && (await scheduler.run(claimBucket(database, revisions, random)));
    // An interrupted takeover is repeated.
    if (random.chance(0.3)) await claim();
    database.sessionRows.clear();
    await database.finishTakeover(createRecord(seen), await claim());
  }

  /** Moves clients to other brokers. Only the appends that exist in the new database must survive. */
  async #switchTo(brokers: SimulatedBrokers, ends?: readonly LogEnd[]): Promise<void> {
    this.#strays = [...this.#strays.filter((stray) => stray !== brokers), this.#production];
    this.#production = brokers;
    ends ??= await brokers.database.logEnds(true);
    this.#appends = this.#appends.filter(
      ({ acknowledged, partition, lastOffset }) => acknowledged && lastOffset < ends[partition]!.endOffset,
    );
  }

  #clearFaults(): void {
    this.#environment.faults.clear();
    this.#environment.objects.faults.clear();
  }

  #injectFaults(): void {
    const { faults, objects } = this.#environment;
    const ownership = {
      read: 0.01,
      prepare: 0.1,
      confirmRevision: 0.1,
      block: 0.2,
      logEnds: 0.05,
      observe: 0.01,
      applyVerdict: 0.2,
    };
    faults.setRates({
      ...ownership,
      commit: 0.005,
      replace: 0.05,
      markForDeletion: 0.05,
      listDeletable: 0.05,
      markRemoved: 0.1,
    });
    objects.faults.setRates({ put: 0.03, get: 0.01, list: 0.01, remove: 0.1 });
  }

  #produce(): void {
    const { random } = this.#environment;
    if (!this.#isProducing) return;
    for (const brokers of [this.#production, ...this.#strays]) {
      for (const lead of brokers.leaderships) {
        const size = random.chance(0.3) ? KB + random.integer(2 * KB) : random.integer(100);
        const append = lead.append(this.#nextId++, 1 + random.integer(3), size, 0);
        if (append !== undefined && brokers === this.#production) this.#appends.push(append);
      }
    }
  }

  #checkObjects(): void {
    const { scheduler, objects } = this.#environment;
    const nowMs = scheduler.clock.monotonic();
    const isMissing = (id: string): boolean => !objects.objects.has(objectKey(id));
    const getRevision = ({ database }: SimulatedBrokers): number => database.row.revision;
    // A copy that has won against a stalled original is the owner before clients move to it. Until it
    // has served, one revision proves nothing, because it may have confirmed the original's token.
    const owner = this.#strays.find(
      (stray) => getRevision(stray) > getRevision(this.#production) + (stray.hasServed ? 0 : 1),
    );
    const { database } = owner ?? this.#production;
    if (database === this.#oldStandby?.database && database.row.revision <= this.#oldStandby.revision) return;
    const referenced = database.referencedObjects();
    if ([...referenced].some(isMissing)) this.#problems.add('the owner references a deleted object');
    this.#backups = this.#backups.filter(({ atMs }) => nowMs - atMs < GRACE_MS);
    if (this.#backups.some((backup) => [...backup.objects].some(isMissing)))
      this.#problems.add('a backup within the grace period references a deleted object');
    this.#backups.push({ atMs: nowMs, objects: referenced });
    if (this.#formerPrimary === undefined) return;
    if (getRevision(this.#production) > this.#formerPrimary.row.revision) this.#formerPrimary = undefined;
    else this.#backups.push({ atMs: nowMs, objects: this.#formerPrimary.referencedObjects() });
  }

  async #checkLog({ partition, log }: Leadership): Promise<void> {
    const idAt = new Map<number, number>();
    // With a low inline budget, a backlog is still being acknowledged while the log is read.
    const expected = this.#appends.filter((append) => append.partition === partition && append.acknowledged);
    const read = async (): Promise<void> => {
      const upToOffset = log!.durableEndOffset;
      for (let offset = 0, from = -1; offset < upToOffset && offset > from;) {
        from = offset;
        const { buffers } = await log!.read(offset, { maxBytes: 64 * KB, atLeastOneBatch: true, upToOffset });
        for (const bytes of buffers) {
          for (const at of batchPositions(bytes)) {
            idAt.set(
              batchBaseOffset(bytes, at),
              new DataView(bytes.buffer, bytes.byteOffset + at).getUint32(ID_AT),
            );
            offset = batchLastOffset(bytes, at) + 1;
          }
        }
      }
    };
    await this.#environment.scheduler
      .run(read())
      .catch((error: unknown) => this.#problems.add(String(error)));
    const lost = expected.filter(({ baseOffset, id }) => idAt.get(baseOffset) !== id);
    if (lost.length > 0)
      this.#problems.add(`${lost.length} acknowledged batches of partition ${partition} were lost silently`);
  }

  #count(event: string): void {
    this.#counts[event] = (this.#counts[event] ?? 0) + 1;
  }

  #wait(ms: number): Promise<void> {
    return this.#environment.scheduler.runFor(ms);
  }

  async #waitUntil(condition: () => boolean, stepMs = 500): Promise<void> {
    for (let ms = 0; ms < RECOVERY_LIMIT_MS && !condition(); ms += stepMs) await this.#wait(stepMs);
  }

  #every(ms: number, work: () => void): void {
    this.#environment.scheduler.clock.setTimer(ms, () => {
      work();
      this.#every(ms, work);
    });
  }
}
