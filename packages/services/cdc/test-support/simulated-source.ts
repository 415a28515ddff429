// Runs the real PostgreSQL source between a PostgresModel and a KafkaModel, in simulated time. The writers
// run between its steps, and each step can end with a fault.
//
// Invariants, which it asserts:
// - The slot is never confirmed beyond the committed offset.
// - Each boundary is a state of the database (see boundary-oracle.ts), and one follows when the work is done.

import assert from 'node:assert/strict';
import { createLogger } from '@moldau/client/logger';
import { planConnectors, trustedAccess } from '@moldau/connect/inspect';
import { type RawConfig, RetriableError } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { SourceConfigs } from '../src/source/postgres-source-configs.ts';
import { openCapture, postgresSource } from '../src/source/postgres-source.ts';
import { StoredStates } from '../src/source/stored-states.ts';
import { MAINTENANCE_INTERVAL_MS } from '../src/source/stream-loop.ts';
import { BoundaryOracle } from './boundary-oracle.ts';
import { KafkaModel, type KafkaModelOptions } from './kafka-model.ts';
import { ModelDatabase, type SourceProcess } from './model-database.ts';
import { PostgresModel } from './postgres-model.ts';
import { Writers } from './writers.ts';

/** The writers also run at this interval, because a source that waits has no steps. */
const TICK_MS = 400;
const LIMIT_MS = 3_600_000;
/** An idle source commits a boundary within the pause of its checks and this many requests. */
const BOUNDARY_STEPS = 12;

/** A `crash` ends the process, an `error` fails one request, and a `stop` restarts the source gracefully. */
export type Fault = 'crash' | 'error' | 'stop';

export interface SimulatedSourceOptions extends KafkaModelOptions {
  readonly seed: number;
  readonly config: SourceConfigs;
  readonly maxLatencyMs: number;
  readonly note?: (timeMs: number, text: string) => void;
}

export class SimulatedSource {
  readonly model = new PostgresModel();
  readonly kafka: KafkaModel;
  readonly writers: Writers;
  readonly boundaries: BoundaryOracle;
  /** The config of the next start. */
  config: SourceConfigs;
  /** Called after the effect of each step, before the source gets the response. */
  onStep: (name: string) => Fault | undefined = () => undefined;
  readonly #options: SimulatedSourceOptions;
  readonly #scheduler: SimulatedScheduler;
  readonly #states: StoredStates;
  readonly #failed = Promise.withResolvers<never>();
  #hasFoundSlotWithoutOffset = false;
  #running: { readonly task: ReturnType<typeof openCapture>; readonly kill: () => void } | undefined;

  constructor(options: SimulatedSourceOptions) {
    this.#options = options;
    this.#scheduler = SimulatedScheduler.fromSeed(options.seed);
    this.config = options.config;
    this.kafka = new KafkaModel(options);
    this.boundaries = new BoundaryOracle(this.model, this.kafka);
    this.kafka.onCommit = (offsets) => {
      try {
        this.note(this.boundaries.onCommit(offsets));
      } catch (error) {
        this.#failed.reject(error);
      }
    };
    this.#states = new StoredStates(this.kafka, 'shop');
    this.writers = new Writers(this.model, this.#scheduler.random.fork(), (text) => this.note(text));
  }

  /** Runs `script`, which may await only this object. Rejects if the source fails or stalls. */
  async run(script: () => Promise<void>): Promise<void> {
    // Repairs and truncations import these modules. The first import needs real I/O.
    await import('../src/source/repair/table-sweep.ts');
    await import('../src/source/repair/topic-keys.ts');
    await this.#scheduler.run(Promise.race([script(), this.#failed.promise]), { limitMs: LIMIT_MS });
  }

  /** Starts a process of the source, after it has killed the previous one. */
  start(): void {
    this.#running?.kill();
    this.model.sender = undefined;
    const clock = this.#scheduler.clock.forProcess();
    const random = this.#scheduler.random.fork();
    const stopping = new AbortController();
    const process: SourceProcess = {
      clock,
      random,
      step: async (name, effect) => {
        const latencyMs = random.integer(this.#options.maxLatencyMs + 1);
        await (latencyMs === 0 ? Promise.resolve() : sleep(clock, latencyMs));
        if (this.#running?.task !== task) await new Promise<never>(() => {});
        const result = effect();
        const fault = this.#afterStep(name);
        if (fault === 'error') throw new RetriableError('The response was lost.');
        if (fault === 'stop') stopping.abort();
        if (fault !== 'crash') return result;
        this.start();
        return await new Promise<never>(() => {});
      },
    };
    const task = openCapture(
      {
        name: 'shop',
        config: this.config,
        clock,
        random,
        signal: stopping.signal,
        allowedPaths: undefined,
        logger: createLogger((_level, fields) => this.note(JSON.stringify(fields))),
        collector: { trustedProxies: [], serve: () => assert.fail('the source is no collector') },
        ownerEpoch: async () => 0,
        transactions: () => process.step('fence', () => this.kafka.connect(process)),
        offsets: () => assert.fail('the source must use transactions'),
        sendMany: () => assert.fail('the source must use transactions'),
        send: () => assert.fail('the source must use transactions'),
        topic: undefined,
        topicSchema: () => assert.fail('the source has its own schemas'),
        useKafka: () => assert.fail('the source must use transactions'),
      },
      () => new ModelDatabase(this.model, process),
    );
    this.#running = { task, kill: () => clock.kill() };
    task.then(({ ended }) => ended).then(() => this.start(), this.#failed.reject);
  }

  /** Lets the source and the writers run. */
  async runFor(ms: number): Promise<void> {
    for (let remainingMs = ms; remainingMs > 0;) {
      const sleepMs = this.writers.isDone ? remainingMs : Math.min(remainingMs, TICK_MS);
      await sleep(this.#scheduler.clock, sleepMs);
      remainingMs -= sleepMs;
      this.writers.step();
    }
  }

  /** Runs until the writers are done, and the source has nothing left to stream or to copy. */
  async settle(): Promise<void> {
    do await this.runFor(TICK_MS);
    while (!this.writers.isDone || this.model.sender?.isIdle !== true || this.#hasStoredWork());
    const pauseMs = this.model.otherTables > 0 ? MAINTENANCE_INTERVAL_MS : 1000;
    const limitMs = pauseMs + BOUNDARY_STEPS * this.#options.maxLatencyMs;
    for (let waitedMs = 0; !this.boundaries.isAtBoundary; waitedMs += TICK_MS) {
      const running = this.#running;
      await this.runFor(TICK_MS);
      if (running !== this.#running || this.#hasStoredWork()) return await this.settle();
      assert(waitedMs <= limitMs, 'an idle source commits no boundary');
    }
  }

  /** Returns the error or the warning of the source's status. */
  async findProblem(): Promise<string | undefined> {
    const task = await this.#running!.task;
    // The source cannot tell an interrupted first start from a restore of the brokers, so it warns.
    const mayWarn = this.#hasFoundSlotWithoutOffset && this.config['outbox.topics'] !== undefined;
    return task.lastError ?? (mayWarn ? undefined : task.warning);
  }

  async findWarning(): Promise<string | undefined> {
    return (await this.#running!.task).warning;
  }

  note(text: string): void {
    this.#options.note?.(this.#scheduler.clock.monotonic(), text);
  }

  #hasStoredWork(): boolean {
    const pending = this.#states.get('snapshots')!['pending'] as readonly unknown[];
    const outboxes = this.#states.position!['moldau_outboxes'] as string | undefined;
    return (
      pending.length > 0 ||
      (outboxes !== undefined && (JSON.parse(outboxes) as { tables: unknown[] }).tables.length > 0)
    );
  }

  #afterStep(name: string): Fault | undefined {
    const { slot } = this.model;
    if (slot !== undefined && slot.confirmedLsn > slot.createdLsn)
      assert(
        slot.confirmedLsn <= Number(this.#states.position?.['lsn_commit']),
        'the slot is ahead of the offset',
      );
    if (name === 'fence' && slot !== undefined && this.#states.position === undefined)
      this.#hasFoundSlotWithoutOffset = true;
    this.note(name);
    while (this.#scheduler.random.chance(0.6)) this.writers.step();
    const fault = this.onStep(name);
    if (fault !== undefined) this.note(fault);
    return fault;
  }
}

/** Parses the config of a source with the topic prefix `shop`. */
export async function parseSourceConfigs(raw: RawConfig = {}): Promise<SourceConfigs> {
  const shop = {
    'connector.class': 'postgres-source',
    'connection.url': 'postgres://app@localhost/shop',
    'topic.prefix': 'shop',
    ...(raw['schema.exclude.list'] === undefined && { 'schema.include.list': '.*' }),
    ...raw,
  };
  const [planned] = await planConnectors(
    { shop },
    { directory: '.', access: trustedAccess({}, []), plugins: [postgresSource] },
  );
  return planned!.config as SourceConfigs;
}
