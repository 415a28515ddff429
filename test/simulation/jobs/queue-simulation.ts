// Simulates `queue()` with all of its options, during deployments, resets, restarts and crashes.
// queue-ledger.ts lists the checks of each handler call, and lock-faults.ts those of a lost lock.
//
// Invariants: once the faults have ended, every job has finished, every occurrence has run, the queue is
// empty, and no id is taken. The same seed gives the same history.
import assert from 'node:assert/strict';
import { chooseBucketFromMs } from '@moldau/broker/test-support';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { type ShareJobContext, json, type Kafka, type Queue, queue, topic } from '@moldau/client';
import type { ApplicationProcess } from '../application-process.ts';
import { formatError, type Journal, runWithJournal } from '../applications/journal.ts';
import { pick } from '../applications/plan.ts';
import { DAY, HOUR, MINUTE, SECOND, type World } from '../world.ts';
import { LockFaults } from './lock-faults.ts';
import { ATTEMPTS, type LedgerJob, type PlannedJob, QueueLedger } from './queue-ledger.ts';

const NAME = 'mails';
const STEPS = 16;
const WORKERS = 2;
const PROGRESS_BOUND_MS = 20 * MINUTE;
/** Longer than any outage, so that no occurrence is missed. */
const REPEAT_MS = 90 * SECOND;
/** A job is dead after it has lost four locks, for any reason. */
const MAX_LOST_LOCKS = 3;
const HEALTHY = { failures: 0, failsBy: 'error', durationMs: 5 } as const;

interface Worker {
  readonly process: ApplicationProcess;
  readonly kafka: Kafka;
  readonly run: ReturnType<Queue['work']>;
}

/** Runs one seed, and throws the first violated guarantee. */
export async function runQueueSimulation(swarm: Swarm): Promise<void> {
  const engine = swarm.limit<'local' | 'cluster'>('engine', 'local', 'cluster');
  const brokers = (engine === 'local' ? 1 : 2) + Number(swarm.enables('more-brokers', 0.3));
  const bucketFromMs = chooseBucketFromMs(swarm, 20_000);
  await runWithJournal(swarm, { seed: swarm.seed, engine, brokers, bucketFromMs }, (world, journal) =>
    new QueueSystem(world, swarm, journal).run(),
  );
}

class QueueSystem {
  readonly #world: World;
  readonly #swarm: Swarm;
  readonly #journal: Journal;
  readonly #ledger: QueueLedger;
  readonly #lockFaults: LockFaults;
  readonly #caller: ApplicationProcess;
  readonly #queue: Queue<string>;
  readonly #timeout: number;
  readonly #workers: Worker[] = [];
  /** The latest job that was added with each id. */
  readonly #owners = new Map<string, LedgerJob>();
  /** The ids for which a call is in progress. */
  readonly #busyIds = new Set<string>();
  #lostLocks = 0;

  constructor(world: World, swarm: Swarm, journal: Journal) {
    this.#world = world;
    this.#swarm = swarm;
    this.#journal = journal;
    this.#ledger = new QueueLedger(world.clock, journal);
    this.#lockFaults = new LockFaults(world, journal, {
      settle: () => this.#settle(),
      addJob: () => void this.#add(this.#planHealthy(world.random.chance(0.5))),
      onCutOff: (host) => this.#ledger.excuse(host),
    });
    this.#caller = world.spawn('caller');
    this.#queue = queue(this.#caller.connect(), NAME);
    this.#timeout = swarm.limit('timeout', 30 * MINUTE, 2 * SECOND, 10 * SECOND);
  }

  async run(): Promise<void> {
    const [world, swarm, jobs] = [this.#world, this.#swarm, this.#queue];
    await this.#setUp();
    const repeats = swarm.enables('repeat');
    if (repeats) await jobs.repeat('tick', { every: REPEAT_MS }, 'tick');
    const firstMs = Math.ceil(world.clock.now() / REPEAT_MS) * REPEAT_MS;
    const events = Object.entries({ ...this.#faults(), ...this.#operations() });
    for (let step = 0; step < STEPS; step++) {
      const [name, event] = swarm.pick(world.random, events, ([each]) => each) ?? [];
      if (!swarm.runs(`${step}`)) continue;
      if (this.#lostLocks >= MAX_LOST_LOCKS) await this.#settle();
      for (let count = world.random.integer(8); count > 0; count--) void this.#add(this.#plan());
      await this.#sleepUpTo(20, 300, 3 * SECOND);
      this.#journal.note(name ?? 'nothing');
      await event?.();
    }
    if (this.#timeout > MINUTE) await this.#lockFaults.run(swarm);
    const lastMs = repeats ? world.clock.now() - 30 * SECOND : 0;
    for (let atMs = firstMs; atMs < lastMs; atMs += REPEAT_MS) this.#findOccurrence(`${atMs}`);
    await this.#settle();
    assert.equal(await jobs.removeRepeat('tick'), repeats);
    await this.#drain();
    await world.skip(2 * HOUR);
    await this.#drain();
    for (const [id, { name, state, outcome }] of this.#owners) {
      const expected = state === 'canceled' ? state : outcome;
      const found = await jobs.get(id);
      assert.equal(found?.state, expected, `wrong state: ${name} is ${found?.state}, not ${expected}`);
      if (expected === 'completed') assert.equal(found?.result, name, `wrong result: ${name}`);
    }
  }

  async #setUp(): Promise<void> {
    const kafka = this.#world.connect();
    const letters = topic(`dlq.${NAME}`, { value: json<string>() });
    await kafka.admin.topics.create({ topic: letters, partitions: 1 });
    if (this.#swarm.enables('partitions')) await kafka.admin.topics.create({ topic: NAME, partitions: 3 });
    void kafka
      .consumer({
        assign: [{ topic: letters, partition: 0 }],
        from: 'earliest',
        fetch: { maxWait: 5 * SECOND },
      })
      .run({ handler: ({ value }) => this.#ledger.checkDeadLetter(value) });
    while (this.#workers.length < WORKERS) this.#startWorker();
  }

  #plan(): PlannedJob {
    const { random, clock } = this.#world;
    const name = `job-${this.#ledger.jobs.size}`;
    const id = pick(random, [undefined, name, `shared-${random.integer(3)}`]);
    const delay = random.integer(pick(random, [SECOND, 20 * SECOND]));
    const options = {
      id: id !== undefined && this.#busyIds.has(id) ? name : id,
      priority: pick(random, ['high', 'normal', 'low'] as const),
      ...(random.chance(0.3) &&
        pick(random, [{ delay }, { deliverAt: Math.ceil(clock.now()) + delay }, { delay: HOUR }])),
      ...(random.chance(0.3) && { retry: pick(random, [{ attempts: 1 }, { attempts: 2, backoff: [100] }]) }),
    };
    const durationMs = random.chance(0.03) ? 40 * SECOND : pick(random, [0, 5, 200, 4 * SECOND]);
    return {
      name,
      options,
      failures: pick(random, [0, 0, 0, 1, 2, ATTEMPTS]),
      failsBy: this.#timeout < MINUTE && random.chance(0.3) ? 'timeout' : 'error',
      durationMs: Math.min(durationMs, this.#timeout / 2),
    };
  }

  #planHealthy(hasId: boolean): PlannedJob {
    const name = `job-${this.#ledger.jobs.size}`;
    return { ...HEALTHY, name, options: hasId ? { id: name } : {} };
  }

  async #add(planned: PlannedJob): Promise<LedgerJob> {
    const job = this.#ledger.add(planned, 'adding');
    const { id } = job.options;
    if (id !== undefined) this.#busyIds.add(id);
    const { isDuplicate } = await this.#queue.add(job.name, job.options);
    job.state = isDuplicate ? 'duplicate' : 'added';
    if (id === undefined) return job;
    this.#busyIds.delete(id);
    const owner = this.#owners.get(id);
    if (
      isDuplicate
        ? owner === undefined || owner.state === 'canceled'
        : owner?.state === 'added' && owner.calls.length === 0
    )
      this.#journal.fail(`wrong deduplication: ${job.name} is ${job.state}`);
    if (!isDuplicate) this.#owners.set(id, job);
    return job;
  }

  async #cancel(id: string, job: LedgerJob): Promise<void> {
    if (this.#busyIds.has(id)) return;
    this.#busyIds.add(id);
    if (await this.#queue.cancel(id)) {
      job.state = 'canceled';
      this.#journal.note(`${job.name} is canceled`);
    }
    this.#busyIds.delete(id);
  }

  #findOccurrence(atMs: string): LedgerJob {
    const name = `tick-${atMs}`;
    const planned = { ...HEALTHY, name, options: { deliverAt: Number(atMs) } };
    return this.#ledger.jobs.get(name) ?? this.#ledger.add(planned, 'added', Number(atMs));
  }

  #startWorker(): void {
    const swarm = this.#swarm;
    const process = this.#world.spawn('worker');
    const kafka = process.connect();
    const run = queue<string>(kafka, NAME).work(
      ({ value, headers }, context) => {
        const job = this.#ledger.jobs.get(value) ?? this.#findOccurrence(headers.text('moldau.occurrence')!);
        if (job.durationMs > SECOND) void context.progress(context.attempt);
        return this.#process(process, job, context);
      },
      {
        concurrency: swarm.limit('concurrency', 4, 1, 16),
        timeout: this.#timeout,
        drainTimeout: this.#drainTimeout,
        retry: swarm.enables('backoff-list') ? { backoff: [SECOND, 5 * SECOND] } : { attempts: ATTEMPTS },
      },
    );
    run.catch((error: unknown) => this.#journal.fail(`worker failed: ${formatError(error)}`, error));
    this.#workers.push({ process, kafka, run });
  }

  get #drainTimeout(): number {
    return this.#swarm.limit('drain-timeout', MINUTE, SECOND);
  }

  async #process(process: ApplicationProcess, job: LedgerJob, context: ShareJobContext): Promise<string> {
    const isUnaware = this.#lockFaults.unawareHost === process.host;
    const call = this.#ledger.startCall(job, process.host, context.attempt, isUnaware);
    await this.#lockFaults.enter(job.name, process, context);
    const fails = call.attempt <= job.failures;
    if (fails && job.failsBy === 'timeout')
      await new Promise((resolve) => context.signal.addEventListener('abort', resolve));
    else if (job.durationMs > 0) await process.sleep(job.durationMs);
    call.endedMs = this.#world.clock.now();
    if (fails) throw new Error(`attempt ${call.attempt}`);
    job.outcome = 'completed';
    return job.name;
  }

  #faults(): Record<string, () => Promise<void>> {
    const [world, ledger] = [this.#world, this.#ledger];
    const { random, brokers, network } = world;
    const restart = async (verb: 'stop' | 'crash'): Promise<void> => {
      const process = random.integer(brokers.hosts.length);
      ledger.noteBrokerEnd();
      await brokers[verb](process);
      await this.#sleepUpTo(100, 5 * SECOND);
      await brokers.start(process);
      // Outages in a row would add up to more than a lock.
      await world.sleep(15 * SECOND);
    };
    const cutOff = async (ms: number, onSecond?: (host: string) => void): Promise<void> => {
      const { host } = pick(random, this.#workers).process;
      const startMs = world.clock.now();
      for (const broker of brokers.hosts) network.partition(host, broker);
      for (let leftMs = ms; leftMs > 0; leftMs -= SECOND)
        await world.sleep(SECOND).then(() => onSecond?.(host));
      for (const broker of brokers.hosts) network.heal(host, broker);
      ledger.notePartition(host, startMs);
      await world.sleep(5 * SECOND);
    };
    return {
      deploy: () => this.#deploy(),
      'restart-broker': () => restart('stop'),
      'crash-broker': () => restart('crash'),
      'deploy-during-restart': async () => void (await Promise.all([this.#deploy(), restart('stop')])),
      'reset-connections': async () => {
        for (const { host } of [this.#caller, ...this.#workers.map(({ process }) => process)])
          for (const broker of brokers.hosts)
            network.resetConnections(host, broker, () => random.chance(0.7));
      },
      'short-partition': () => cutOff(random.integer(10 * SECOND)),
      'long-partition': () => {
        this.#lostLocks++;
        return cutOff(45 * SECOND, (host) => ledger.excuse(host));
      },
      'crash-worker': async () => {
        const { process } = this.#workers.shift()!;
        process.kill();
        ledger.excuse(process.host);
        this.#lostLocks++;
        this.#startWorker();
      },
    };
  }

  async #deploy(): Promise<void> {
    for (const { process, kafka, run } of this.#workers.splice(0)) {
      this.#startWorker();
      await this.#sleepUpTo(10, 2 * SECOND);
      this.#journal.note(`${process.host} stops`);
      const timer = this.#world.clock.setTimer(this.#drainTimeout - 1, () =>
        this.#ledger.excuse(process.host),
      );
      await run.close();
      timer.cancel();
      await kafka.close();
      process.kill();
    }
  }

  #operations(): Record<string, () => Promise<void>> {
    const [world, ledger, jobs] = [this.#world, this.#ledger, this.#queue];
    return {
      cancel: async () => {
        for (const [id, job] of this.#owners) if (world.random.chance(0.4)) void this.#cancel(id, job);
      },
      pause: async () => {
        if (ledger.pausedAtMs !== undefined) return await this.#resume();
        await jobs.pause();
        // The other brokers learn of a config a little later.
        ledger.pausedAtMs = world.clock.now() + SECOND;
      },
      'rate-limit': async () => {
        await this.#settle();
        const limit = { max: 3, duration: 2 * SECOND };
        await jobs.setRateLimit(limit);
        await world.sleep(SECOND);
        const startMs = world.clock.now();
        for (let count = 0; count <= 2 * limit.max; count++) void this.#add(this.#planHealthy(false));
        await this.#settle();
        assert(world.clock.now() - startMs >= 2 * limit.duration, 'rate limit exceeded');
        if (world.random.chance(0.5)) await jobs.setRateLimit(null);
      },
      // The application repeats the call of a process that has died, which must add the job once.
      'crash-caller': async () => {
        const process = world.spawn('caller');
        const caller = queue<string>(process.connect(), NAME);
        await caller.cancel('none');
        const planned = this.#plan();
        const options = { ...planned.options, id: planned.name, deduplicateFor: DAY };
        const job = ledger.add({ ...planned, options }, 'added');
        caller.add(job.name, options).catch(() => {});
        await this.#sleepUpTo(20, 200);
        process.kill();
        await jobs.add(job.name, options);
        this.#owners.set(job.name, job);
      },
    };
  }

  async #resume(): Promise<void> {
    this.#ledger.pausedAtMs = undefined;
    await this.#queue.resume();
  }

  async #settle(): Promise<void> {
    await this.#resume();
    if (!(await this.#world.until(PROGRESS_BOUND_MS, () => this.#ledger.findUnfinished() === undefined)))
      throw new Error(`lost: ${this.#ledger.findUnfinished()!.name}`);
    for (let waitedMs = 0; ; waitedMs += 2 * SECOND) {
      const { waiting, running } = await this.#queue.counts();
      if (waiting + running === 0) break;
      assert(waitedMs < PROGRESS_BOUND_MS, `not empty: ${waiting} jobs wait, and ${running} run`);
      await this.#world.sleep(2 * SECOND);
    }
    this.#lostLocks = 0;
  }

  /** Also waits for the jobs with short delays. */
  async #drain(): Promise<void> {
    await this.#world.sleep(20 * SECOND);
    await this.#settle();
  }

  #sleepUpTo(...limitsMs: number[]): Promise<void> {
    const { random } = this.#world;
    return this.#world.sleep(random.integer(pick(random, limitsMs)));
  }
}
