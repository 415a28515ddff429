// One test run under load. Injects faults one at a time, measures the outage that each causes, and records
// the history.
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '@moldau/client';
import type { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { Brokers } from './brokers.ts';
import { OUTAGE_MS, type Fault } from './faults.ts';
import { END, History, LATE } from './history/history.ts';
import { Pauses, type Pause } from './history/pauses.ts';
import type { Report } from './history/report.ts';
import { Load, readAll, TOPICS, type ClientName, type Installed } from './load/load.ts';
import type { Services } from './services.ts';
import { OffsetWatch } from './watch-offsets.ts';

export interface TrialOptions {
  readonly brokers: Brokers;
  readonly services: Services | undefined;
  readonly installed: Installed;
  readonly clients: readonly ClientName[];
  readonly rate: number;
  readonly random: SeededRandom;
  readonly folder: string;
  /** Injects each fault once. Pauses are reported but not checked. */
  readonly short: boolean;
  readonly say: (line: string) => void;
}

/** The effect of one fault on clients. */
export interface Outcome {
  readonly fault: string;
  /** The longest time that any partition accepted no write, in ms. `readMs` is the same for reads. */
  readonly writeMs: number;
  readonly readMs: number;
  /** Number of errors that clients saw. */
  readonly errors: number;
}

/** Table label for periods without a fault. */
export const NO_FAULT = 'none';

const PARTITIONS = 6;
/** Every client must make progress within this time, both before the first fault and after each fault. */
const RECOVERY_LIMIT_MS = 60_000;
/** Quiet period between two faults. */
const QUIET_MS = 1500;
const LOOK_MS = 100;

export class Trial {
  readonly history: History = new History();
  readonly outcomes: Outcome[] = [];
  readonly violations: string[] = [];
  readonly #options: TrialOptions;
  readonly #writes = new Pauses();
  readonly #reads = new Pauses();
  /** Keyed by client and role, because every writer and reader must make progress. */
  readonly #clients = new Pauses();
  /** The longest pauses without a fault, in ms. Added to the limits to allow for a busy machine. */
  #usual = { writeMs: 0, readMs: 0 };
  #errors: string[] = [];
  #late = 0;
  #load: Load | undefined;
  #watch: OffsetWatch | undefined;

  constructor(options: TrialOptions) {
    this.#options = options;
  }

  /** Creates the topics and starts the clients. Resolves once all clients make progress. */
  async begin(): Promise<void> {
    const { brokers, clients } = this.#options;
    const { bootstrap } = brokers;
    const kafka = connect({ brokers: bootstrap.split(',') });
    for (const topic of TOPICS) await kafka.admin.topics.create({ topic, partitions: PARTITIONS });
    await kafka.close();
    const onReport = (report: Report): void => this.#take(report);
    this.#load = new Load({ ...this.#options, bootstrap, partitions: PARTITIONS, onReport });
    const { history } = this;
    this.#watch = new OffsetWatch({
      bootstrap,
      topics: TOPICS,
      partitions: PARTITIONS,
      groups: clients,
      history,
    });
    const begun = Date.now();
    const expected = clients.length * 3;
    while (this.#clients.size < expected) {
      if (Date.now() - begun > RECOVERY_LIMIT_MS)
        throw new Error('some clients made no progress before the first fault');
      this.#checkClients();
      await delay(LOOK_MS);
    }
    await this.#rest();
    await this.#rest();
  }

  /** Runs without faults for a while and updates the baseline. */
  async #rest(): Promise<void> {
    this.#beginPauses();
    await delay(QUIET_MS);
    const now = Date.now();
    const { writeMs, readMs } = this.#usual;
    this.#usual = {
      writeMs: Math.max(writeMs, this.#writes.longest(now).ms),
      readMs: Math.max(readMs, this.#reads.longest(now).ms),
    };
  }

  #beginPauses(): void {
    for (const pauses of [this.#writes, this.#reads]) pauses.begin();
  }

  async strike(fault: Fault): Promise<void> {
    const { say } = this.#options;
    this.#beginPauses();
    this.#errors = [];
    const begun = Date.now();
    const awayMs = Math.round(
      (await fault.strike({ ...this.#options, catchUp: () => this.#catchUp() })) ?? 0,
    );
    await this.#recover(fault);
    const now = Date.now();
    const [write, read] = [this.#writes.longest(now), this.#reads.longest(now)];
    const errors = this.#errors.length;
    this.outcomes.push({ fault: fault.name, writeMs: write.ms, readMs: read.ms, errors });
    say(
      `${new Date(begun).toISOString().slice(11, 19)} ${fault.name}: nothing written for ${write.ms} ms (${write.what}), ` +
        `nothing read for ${read.ms} ms (${read.what}), ${errors} errors, ${((now - begun) / 1000).toFixed(1)} s`,
    );
    for (const error of this.#errors.slice(0, 2)) say(`         ${error.slice(0, 200)}`);
    if (!this.#options.short) this.#judge(fault, awayMs, write, read);
    await this.#rest();
  }

  /**
   * Checks the pauses and errors that clients saw. Skipped with `--short`, which runs among other suites,
   * where pauses mostly reflect machine load.
   */
  #judge(fault: Fault, awayMs: number, write: Pause, read: Pause): void {
    const errors = this.#errors.length;
    const limitMs = (fault.limitMs ?? OUTAGE_MS) + awayMs;
    for (const [what, pause, usualMs] of [
      ['written', write, this.#usual.writeMs],
      ['read', read, this.#usual.readMs],
    ] as const)
      if (pause.ms > limitMs + usualMs)
        this.violations.push(
          `${fault.name}: nothing was ${what} for ${pause.ms} ms (${pause.what}); the limit is ${limitMs} ` + `ms plus a baseline of ${usualMs} ms`,
        );
    if (fault.silent && errors > 0)
      this.violations.push(
        `${fault.name}: clients saw ${errors} errors: ${this.#errors.slice(0, 3).join('; ')}`,
      );
  }

  /** Runs a late consumer that reads all existing records. */
  async #catchUp(): Promise<void> {
    const { installed, brokers } = this.#options;
    this.#late += 1;
    await readAll(installed, brokers.bootstrap, `${LATE}${this.#late}`, (report) =>
      this.history.take(report),
    );
  }

  /** Stops the load, reads all records again and checks the history. */
  async end(): Promise<void> {
    const { brokers, installed, clients, say } = this.#options;
    // A writer that fails to stop is a violation, but the history is still checked.
    await this.#load?.stopWriting().catch((error: Error) => this.violations.push(error.message));
    const behind = (): ClientName[] => clients.filter((client) => this.history.unseenBy(client) > 0);
    for (const begun = Date.now(); behind().length > 0 && Date.now() - begun < RECOVERY_LIMIT_MS;)
      await delay(LOOK_MS * 5);
    await this.#load?.stop();
    await this.#watch?.stop();
    say(
      `${this.history.acknowledged} records were acknowledged; offsets were sampled ` + `${this.#watch?.sights} times`,
    );
    await readAll(installed, brokers.bootstrap, END, (report) => this.history.take(report));
    this.violations.push(...this.history.judge());
  }

  async kill(): Promise<void> {
    await this.#load?.kill();
    await this.#watch?.stop();
  }

  #take(report: Report): void {
    this.history.take(report);
    const { time } = report;
    switch (report.kind) {
      case 'stored':
        this.#writes.mark(report.place, time);
        this.#clients.mark(report.record.writer.replace(/\.\d+$/, ''), time);
        break;
      case 'read':
        this.#reads.mark(report.place, time);
        this.#clients.mark(`reader ${report.reader}`, time);
        break;
      case 'not sent':
        this.#errors.push(`${report.record.writer}: ${report.why}`);
        break;
      case 'ended unknown':
        this.#errors.push(`${report.writer}: ${report.why}`);
        break;
      case 'error':
        this.#errors.push(`${report.who}: ${report.why}`);
        break;
      case 'committed':
      case 'aborted':
      case 'offset committed':
        break;
    }
  }

  /** Waits until every partition and every client has made progress again. */
  async #recover(fault: Fault): Promise<void> {
    const since = Date.now();
    const stuck = (): string[] =>
      [this.#writes, this.#reads, this.#clients].flatMap((pauses) => pauses.silentSince(since));
    while (stuck().length > 0) {
      this.#checkClients();
      if (Date.now() - since > RECOVERY_LIMIT_MS) {
        this.violations.push(
          `${fault.name}: no progress after one minute: ${stuck().join(', ')}`,
        );
        return;
      }
      await delay(LOOK_MS);
    }
  }

  #checkClients(): void {
    if (this.#load?.failure !== undefined) throw this.#load.failure;
  }
}
