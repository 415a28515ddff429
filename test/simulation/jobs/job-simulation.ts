// Simulates scheduled delivery and share workers for months. See docs/internals/simulation.md.
//
//   producers --> _schedules.mails --> scheduler --> mails --> auditor (read_committed) --> ledger
//                                          ^           +-----> workers --> done, or dlq.mailers
//                                          +--- _schedules._retries.mailers <--+
//
// Invariants: once the faults have ended, every owed record is delivered, and every delivered job has either
// succeeded or become a dead letter. The same seed gives the same history.
import { chooseBucketFromMs } from '@moldau/broker/test-support';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { json, type Kafka, type Producer, topic } from '@moldau/client';
import { Scheduler } from '@moldau/scheduler';
import { runStandalone } from '@moldau/scheduler/standalone';
import type { ApplicationProcess } from '../application-process.ts';
import { formatDuration, type Journal, runWithJournal } from '../applications/journal.ts';
import { pick } from '../applications/plan.ts';
import { DAY, HOUR, MINUTE, SECOND, type World } from '../world.ts';
import { GROUP, JobWorkers, mails } from './job-workers.ts';
import { LockFaults } from './lock-faults.ts';
import { type Change, PARTITIONS, ScheduleLedger } from './schedule-ledger.ts';

const STEPS = 25;
/** Covers a transaction timeout, a session timeout and the retries of a job. */
const PROGRESS_BOUND_MS = 6 * MINUTE;
const DELAYS_MS = [50, 2 * SECOND, 30 * SECOND, 10 * MINUTE, 2 * DAY, 45 * DAY];

/** Runs one seed, and throws the first violated guarantee. */
export async function runJobSimulation(swarm: Swarm): Promise<void> {
  const engine = swarm.limit<'local' | 'cluster'>('engine', 'local', 'cluster');
  const options = {
    seed: swarm.seed,
    engine,
    bucketFromMs: chooseBucketFromMs(swarm, 20_000),
    brokers: (engine === 'local' ? 1 : 2) + Number(swarm.enables('more-brokers', 0.3)),
    schedulerBytes: swarm.limit('scheduler-bytes', 40_000_000, 600, 3000),
  };
  await runWithJournal(swarm, options, (world, journal) => new JobSystem(world, swarm, journal).run());
}

class JobSystem {
  readonly #world: World;
  readonly #swarm: Swarm;
  readonly #journal: Journal;
  readonly #ledger: ScheduleLedger;
  readonly #operator: Kafka;
  readonly #producers: readonly Producer[];
  readonly #lockFaults: LockFaults;
  readonly #workers: JobWorkers;
  #rival: ApplicationProcess | undefined;
  #transactions = 0;

  constructor(world: World, swarm: Swarm, journal: Journal) {
    this.#world = world;
    this.#swarm = swarm;
    this.#journal = journal;
    this.#ledger = new ScheduleLedger(world.clock, journal);
    this.#operator = world.connect();
    this.#lockFaults = new LockFaults(world, journal, {
      settle: () => this.#settle(),
      addJob: () => void this.#change(`own-${this.#ledger.changes.length}`, 50),
    });
    this.#workers = new JobWorkers(world, swarm, journal, this.#lockFaults);
    const options = { autoCreateTopics: false, linger: swarm.limit('linger', 5, 0, 50) };
    this.#producers = [0, 1].map(() => world.connect().producer(options));
  }

  async run(): Promise<void> {
    const [world, swarm] = [this.#world, this.#swarm];
    await this.#setUp();
    const events = Object.entries(this.#events());
    for (let step = 0; step < STEPS; step++) {
      const [name, event] = swarm.pick(world.random, events, ([each]) => each) ?? [];
      if (!swarm.runs(`${step}`)) continue;
      this.#changeSome();
      await world.sleep(world.random.integer(pick(world.random, [10, 100, 3 * SECOND])));
      this.#journal.note(name ?? 'nothing');
      await event?.();
    }
    this.#rival?.kill();
    if (this.#workers.running.length > 0 && this.#workers.timeout > MINUTE) await this.#lockFaults.run(swarm);
    await this.#settle();
    await this.#idle(46 * DAY);
  }

  async #setUp(): Promise<void> {
    const { admin } = this.#operator;
    await admin.topics.create({ topic: mails, partitions: PARTITIONS });
    await admin.topics.create({ topic: `dlq.${GROUP}`, partitions: 1 });
    const configs = this.#swarm.enables('compaction')
      ? { 'segment.ms': SECOND, 'min.cleanable.dirty.ratio': 0.01 }
      : {};
    await admin.topics.create({ topic: '_schedules.mails', configs });
    const set = { 'share.auto.offset.reset': 'earliest', 'share.delivery.count.limit': 10 };
    await admin.configs.alter({ type: 'group', name: GROUP, set });
    const read = { from: 'earliest', fetch: { maxWait: 5 * SECOND } } as const;
    const auditor = this.#world.connect();
    void auditor
      .consumer({ ...read, group: 'auditor', topics: [mails] })
      .run({ handler: (record) => this.#ledger.checkDelivery(record) });
    void auditor
      .consumer({
        ...read,
        assign: [{ topic: topic(`dlq.${GROUP}`, { value: json<number>() }), partition: 0 }],
      })
      .run({
        handler: ({ value, headers }) =>
          this.#workers.checkDeadLetter(value, Number(headers.text('moldau.dlt.attempts'))),
      });
    if (this.#swarm.enables('workers', 0.7)) for (const index of [0, 1]) this.#workers.start(index);
  }

  #changeSome(): void {
    const { random } = this.#world;
    for (let count = random.integer(8); count > 0; count--) {
      const id = random.chance(0.5) ? `shared-${random.integer(4)}` : `own-${this.#ledger.changes.length}`;
      const delayMs =
        id.startsWith('shared') && random.chance(0.3) ? undefined : random.integer(pick(random, DELAYS_MS));
      void this.#change(id, delayMs);
    }
  }

  async #change(id: string, delayMs: number | undefined): Promise<void> {
    const change = this.#begin(id, delayMs);
    const sent = this.#send(pick(this.#world.random, this.#producers), change);
    this.#ledger.end(
      change,
      await sent.then(
        () => 'acknowledged' as const,
        () => 'failed' as const,
      ),
    );
  }

  #begin(id: string, delayMs: number | undefined): Change {
    const change = this.#ledger.start(
      id,
      delayMs === undefined ? undefined : Math.floor(this.#world.clock.now()) + delayMs,
    );
    this.#journal.note(
      `change ${change.number}: ${id} ${delayMs === undefined ? 'is canceled' : `in ${delayMs} ms`}`,
    );
    return change;
  }

  #send(sender: Pick<Producer, 'send' | 'cancelSchedule'>, { id, number, dueMs }: Change): Promise<unknown> {
    if (dueMs === undefined) return sender.cancelSchedule(mails, id);
    return sender.send(mails, {
      key: id,
      value: number,
      headers: { number: `${number}` },
      scheduleId: id,
      deliverAt: dueMs,
    });
  }

  async #settle(): Promise<void> {
    const [world, ledger] = [this.#world, this.#ledger];
    const findProblem = (): string | undefined => {
      if (ledger.changes.some(({ state }) => state === 'pending'))
        return 'not acknowledged: a change is pending';
      const owed = ledger.changes.filter(
        ({ stored, isExcused }) => stored !== undefined && isExcused !== true,
      );
      const job =
        this.#workers.running.length === 0
          ? undefined
          : owed.find(({ number }) => !this.#workers.finished.has(number));
      return ledger.findUndelivered(0) ?? (job && `not processed: job ${job.number}`);
    };
    // A retry that was scheduled before the clock jumped back is due that much later.
    const boundMs = PROGRESS_BOUND_MS + ledger.latestMs - world.clock.now();
    if (!(await world.until(boundMs, () => findProblem() === undefined))) throw new Error(findProblem());
  }

  /** Settles after each step, because retention would otherwise delete a job before a worker has seen it. */
  async #idle(ms: number): Promise<void> {
    this.#journal.note(`idle for ${formatDuration(ms)}`);
    const steps = Math.ceil(ms / (5 * DAY));
    for (let step = 0; step < steps; step++) {
      await this.#settle();
      await this.#world.skip(ms / steps, 5 * DAY);
    }
    await this.#settle();
  }

  #events(): Record<string, () => Promise<void>> {
    const [world, ledger] = [this.#world, this.#ledger];
    const { random, brokers, network } = world;
    const pickHost = (): number => random.integer(brokers.hosts.length);
    const restart = async (verb: 'stop' | 'crash'): Promise<void> => {
      const process = pickHost();
      await brokers[verb](process);
      await world.sleep(random.integer(pick(random, [SECOND, 40 * SECOND])));
      await brokers.start(process);
    };
    return {
      'restart-broker': () => restart('stop'),
      'crash-broker': () => restart('crash'),
      // A delivery takes a few round trips, which a fault at a random time rarely hits.
      'crash-during-delivery': async () => {
        await Promise.all(
          [0, 1, 2].map((index) => this.#change(`own-${ledger.changes.length}-${index}`, 2 * SECOND)),
        );
        await world.sleep(
          (ledger.changes.at(-1)!.dueMs ?? 0) - world.clock.now() + random.integer(pick(random, [10, 200])),
        );
        await restart('crash');
      },
      'replace-when-due': async () => {
        const id = `raced-${ledger.changes.length}`;
        await this.#change(id, SECOND);
        const { dueMs = 0 } = ledger.changes.findLast((change) => change.id === id)!;
        await world.sleep(dueMs - world.clock.now() - random.integer(pick(random, [3, 30, 150])));
        await this.#change(id, 20 * SECOND);
      },
      downtime: async () => {
        for (const [process] of brokers.hosts.entries()) brokers.crash(process);
        await world.skip(random.integer(pick(random, [10 * MINUTE, 3 * DAY])));
        await Promise.all(brokers.hosts.map((_, process) => brokers.start(process)));
      },
      idle: () => this.#idle(random.integer(pick(random, [5 * MINUTE, 2 * HOUR, 30 * DAY]))),
      'clock-jump': async () => {
        void ledger.latestMs;
        world.clock.jump((random.chance(0.5) ? 1 : -1) * random.integer(pick(random, [SECOND, 20 * MINUTE])));
      },
      transaction: () => this.#transact(),
      'recreate-target': () => this.#recreateTarget(),
      'rival-scheduler': async () => {
        this.#rival?.kill();
        this.#rival = world.spawn('scheduler');
        const logger = { info: () => {}, warn: () => {}, error: () => {} };
        const maxBytes = this.#swarm.limit('rival-bytes', undefined, 600, 3000);
        const scheduler = new Scheduler({ connection: this.#rival.connectOptions, logger, maxBytes });
        if (this.#swarm.enables('standalone-rival')) void runStandalone(scheduler, ['m*']);
        else scheduler.assign([mails.name]);
      },
      'suspend-rival': async () => {
        this.#rival?.pause();
        await world.sleep(random.integer(90 * SECOND));
        this.#rival?.resume();
      },
      'replace-worker': async () => {
        const index = random.integer(2);
        const worker = this.#workers.running[index];
        if (worker === undefined) return;
        if (random.chance(0.5)) worker.process.kill();
        else await worker.kafka.close().catch(() => {});
        // A worker that has stopped by itself is already replaced.
        if (this.#workers.running[index] === worker) this.#workers.start(index);
      },
      'reset-connections': async () => {
        for (const { process } of this.#workers.running)
          network.resetConnections(process.host, brokers.hosts[pickHost()]!, () => random.chance(0.5));
      },
    };
  }

  /** Changes schedules in a transaction that commits, aborts or is left open by a killed producer. */
  async #transact(): Promise<void> {
    const { random } = this.#world;
    const process = this.#world.spawn('transactional');
    const kafka = process.connect();
    const producer = kafka.producer({
      transactionalId: `shop-${this.#transactions++}`,
      autoCreateTopics: false,
    });
    const ending = pick(random, ['commit', 'abort', 'kill'] as const);
    // This schedule becomes due while its replacement is not committed yet.
    const replaced = `replaced-${this.#ledger.changes.length}`;
    await this.#change(replaced, SECOND);
    const changes = [
      this.#begin(replaced, 10 * SECOND),
      this.#begin(`shared-${random.integer(4)}`, undefined),
      this.#begin(`own-${this.#ledger.changes.length}`, 100),
    ];
    const killed = Promise.withResolvers<'aborted'>();
    const committed = producer.transaction(
      async (tx) => {
        await Promise.all(changes.map((change) => this.#send(tx, change)));
        await process.sleep(random.integer(5 * SECOND));
        if (ending === 'abort') throw new Error('rollback');
        if (ending === 'kill') await new Promise(() => killed.resolve('aborted'));
      },
      { retries: 0 },
    );
    const failure = ending === 'commit' ? 'failed' : 'aborted';
    const state = await Promise.race([
      committed.then(
        () => 'acknowledged' as const,
        () => failure,
      ),
      killed.promise,
    ]);
    for (const change of changes) this.#ledger.end(change, state);
    if (ending === 'kill') process.kill();
    else await kafka.close();
  }

  async #recreateTarget(): Promise<void> {
    const [world, ledger] = [this.#world, this.#ledger];
    const { topics } = this.#operator.admin;
    const earlier = ledger.changes.filter(({ state }) => state === 'acknowledged');
    const inFlight = ledger.changes.filter(({ state }) => state === 'pending');
    await topics.delete(mails);
    // A broker can accept records until it learns of the deletion.
    await world.sleep(2 * SECOND);
    const { latestMs } = ledger;
    for (const change of ledger.changes) change.isExcused = true;
    for (const change of earlier) change.isDeleted ||= (change.dueMs ?? 0) > latestMs;
    await world.sleep(world.random.integer(40 * SECOND));
    // A producer that has lost its response sends the record again, and the new topic cannot recognize it.
    for (const change of inFlight) if (change.state === 'pending') delete change.stored;
    await topics.create({ topic: mails, partitions: PARTITIONS });
  }
}
