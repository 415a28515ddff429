// One test run under load. Injects faults one at a time, measures the outage that each causes, and records
// the history.
//
// Invariant: the length of an outage is only reported, because it depends on the machine's load.
import { connect, type Kafka } from '@moldau/client';
import { listOffsetsOnce } from '@moldau/client/test-support/internals';
import { poll, waitUntil } from '@moldau/runtime/test-support';
import type { Fault } from './faults.ts';
import { END, History, LATE } from './history/history.ts';
import { PauseTracker } from './history/pauses.ts';
import type { Report } from './history/report.ts';
import { type ClientName, type InstalledClients, Load, readAll, TOPICS } from './load/load.ts';
import { clientSecurity } from './load/client-security.ts';
import type { Services } from '../../harness/services.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';

const INTERVAL_MS = 500;
const TIMEOUT_MS = 2000;

export interface FaultRunOptions {
  readonly bootstrap: string;
  /** Without them, leader changes are not counted. */
  readonly services?: Services | undefined;
  readonly installed: InstalledClients;
  readonly clients: readonly ClientName[];
  readonly rate: number;
  readonly directory: string;
  readonly print: (line: string) => void;
  readonly onReport?: (report: Report) => void;
}

/** The effect of one fault on clients. */
export interface FaultImpact {
  readonly fault: string;
  /** The longest time that any partition accepted no write, in ms. `readMs` is the same for reads. */
  readonly writeMs: number;
  readonly readMs: number;
  /** Number of errors that clients saw. */
  readonly errors: number;
  /** Number of times that a partition's leader epoch rose. Always 0 in embedded mode. */
  readonly leaderChanges: number;
}

type FaultName = Pick<Fault, 'name' | 'expectsNoErrors'>;

const PARTITIONS = 6;
/** The longest time in which no further client or partition recovers, at the start and after each fault. */
const RECOVERY_TIMEOUT_MS = 180_000;
const POLL_MS = 100;

export class FaultRun {
  readonly history: History = new History();
  readonly impacts: FaultImpact[] = [];
  readonly violations: string[] = [];
  readonly #options: FaultRunOptions;
  readonly #writes = new PauseTracker();
  readonly #reads = new PauseTracker();
  /** Keyed by client and role, because every writer and reader must make progress. */
  readonly #clients = new PauseTracker();
  #errors: string[] = [];
  #lateReaders = 0;
  #load: Load | undefined;
  #offsetMonitor: OffsetMonitor | undefined;

  constructor(options: FaultRunOptions) {
    this.#options = options;
  }

  /** Creates the topics and starts the clients. Resolves once all clients make progress. */
  async start(): Promise<void> {
    const { bootstrap, clients } = this.#options;
    const kafka = connect({ brokers: bootstrap.split(','), ...clientSecurity() });
    for (const topic of TOPICS) await kafka.admin.topics.create({ topic, partitions: PARTITIONS });
    await kafka.close();
    const onReport = (report: Report): void => this.#record(report);
    this.#load = new Load({ ...this.#options, bootstrap, partitions: PARTITIONS, onReport });
    const { history } = this;
    this.#offsetMonitor = new OffsetMonitor({
      bootstrap,
      topics: TOPICS,
      partitions: PARTITIONS,
      groups: clients,
      history,
    });
    const expected = clients.length * 3;
    await waitUntil(
      () => {
        if (this.#clients.size >= expected) return true;
        this.#checkClients();
        return false;
      },
      {
        timeoutMs: RECOVERY_TIMEOUT_MS,
        intervalMs: POLL_MS,
        message: () => `${this.#clients.size} of ${expected} clients made progress before the first fault`,
      },
    );
  }

  /** Runs `cause`, and resolves once all partitions and clients have made progress again. */
  async inject(fault: FaultName, cause: () => Promise<void>): Promise<void> {
    const { print } = this.#options;
    const epochsBefore = await this.#sumLeaderEpochs();
    for (const pauses of [this.#writes, this.#reads]) pauses.reset();
    this.#errors = [];
    const startedAt = Date.now();
    await cause();
    await this.#recover(fault);
    const now = Date.now();
    const [write, read] = [this.#writes.longest(now), this.#reads.longest(now)];
    const errors = this.#errors.length;
    const leaderChanges = (await this.#sumLeaderEpochs()) - epochsBefore;
    this.impacts.push({ fault: fault.name, writeMs: write.ms, readMs: read.ms, errors, leaderChanges });
    print(
      `${new Date(startedAt).toISOString().slice(11, 19)} ${fault.name}: nothing written for ${write.ms} ms (${write.key}), ` +
        `nothing read for ${read.ms} ms (${read.key}), ${errors} errors, ${((now - startedAt) / 1000).toFixed(1)} s`,
    );
    for (const error of this.#errors.slice(0, 2)) print(`         ${error.slice(0, 200)}`);
    if (fault.expectsNoErrors && errors > 0)
      this.violations.push(
        `${fault.name}: clients saw ${errors} errors: ${this.#errors.slice(0, 3).join('; ')}`,
      );
  }

  /** Resolves once every partition has acknowledged another record. */
  async awaitWrites(): Promise<void> {
    const stuck = await this.#findStuck([this.#writes]);
    if (stuck.length > 0) throw new Error(`no write for three minutes: ${stuck.join(', ')}`);
  }

  async #sumLeaderEpochs(): Promise<number> {
    const rows = await this.#options.services?.query('select sum(leader_epoch) from partitions');
    return Number(rows?.[0]?.[0] ?? 0);
  }

  /** Runs a late consumer that reads all existing records. */
  async catchUp(): Promise<void> {
    const { installed, bootstrap } = this.#options;
    this.#lateReaders += 1;
    await readAll(installed, bootstrap, `${LATE}${this.#lateReaders}`, (report) =>
      this.history.record(report),
    );
  }

  /** Stops the load, reads all records again and checks the history. */
  async finish(): Promise<void> {
    const { bootstrap, installed, clients, print } = this.#options;
    // A writer that fails to stop is a violation, but the history is still checked.
    await this.#load?.stopWriting().catch((error: Error) => this.violations.push(error.message));
    const unseen = (): number => clients.reduce((sum, client) => sum + this.history.unseenBy(client), 0);
    await poll(() => unseen() === 0, {
      timeoutMs: RECOVERY_TIMEOUT_MS,
      intervalMs: POLL_MS * 5,
      progress: unseen,
    });
    await this.#load?.stop();
    await this.#offsetMonitor?.stop();
    print(
      `${this.history.acknowledged} records were acknowledged; offsets were sampled ` +
        `${this.#offsetMonitor?.observationCount} times`,
    );
    await readAll(installed, bootstrap, END, (report) => this.history.record(report));
    this.violations.push(...this.history.check());
  }

  async kill(): Promise<void> {
    await this.#load?.kill();
    await this.#offsetMonitor?.stop();
  }

  #record(report: Report): void {
    this.history.record(report);
    this.#options.onReport?.(report);
    const { time } = report;
    switch (report.kind) {
      case 'stored':
        this.#writes.mark(report.topicPartition, time);
        this.#clients.mark(report.record.writer.replace(/\.\d+$/, ''), time);
        break;
      case 'read':
        this.#reads.mark(report.topicPartition, time);
        this.#clients.mark(`reader ${report.reader}`, time);
        break;
      case 'not sent':
        this.#errors.push(`${report.record.writer}: ${report.reason}`);
        break;
      case 'ended unknown':
        this.#errors.push(`${report.writer}: ${report.reason}`);
        break;
      case 'error':
        this.#errors.push(`${report.client}: ${report.reason}`);
        break;
      case 'committed':
      case 'aborted':
      case 'offset committed':
        break;
    }
  }

  /** Waits until every partition and every client has made progress again. */
  async #recover(fault: FaultName): Promise<void> {
    const stuck = await this.#findStuck([this.#writes, this.#reads, this.#clients]);
    if (stuck.length > 0)
      this.violations.push(`${fault.name}: no progress for three minutes: ${stuck.join(', ')}`);
  }

  /** Waits until each key of the trackers has made progress again. Returns those that have not. */
  async #findStuck(trackers: readonly PauseTracker[]): Promise<string[]> {
    const since = Date.now();
    const stuck = (): string[] => trackers.flatMap((pauses) => pauses.idleSince(since));
    await poll(
      () => {
        if (stuck().length === 0) return true;
        this.#checkClients();
        return false;
      },
      { timeoutMs: RECOVERY_TIMEOUT_MS, intervalMs: POLL_MS, progress: () => stuck().length },
    );
    return stuck();
  }

  #checkClients(): void {
    if (this.#load?.failure !== undefined) throw this.#load.failure;
  }
}

export interface OffsetMonitorOptions {
  readonly bootstrap: string;
  readonly topics: readonly string[];
  readonly partitions: number;
  readonly groups: readonly string[];
  readonly history: History;
}

/**
 * Polls high watermarks and committed offsets from the current leaders and records them in the history, which
 * checks that they never decrease.
 */
export class OffsetMonitor {
  readonly #options: OffsetMonitorOptions;
  readonly #kafka: Kafka;
  readonly #stop = new AbortController();
  readonly #done: Promise<unknown>;
  /** Number of offsets observed. */
  observationCount = 0;

  constructor(options: OffsetMonitorOptions) {
    this.#options = options;
    this.#kafka = connect({
      brokers: options.bootstrap.split(','),
      clientId: 'offset-watch',
      requestTimeout: TIMEOUT_MS,
      connectTimeout: 1000,
      ...clientSecurity(),
    });
    this.#done = Promise.all([
      this.#poll(() => this.#sampleHighWatermarks()),
      ...options.groups.map((group) => this.#poll(() => this.#sampleCommittedOffsets(group))),
    ]);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
    await this.#kafka.close();
  }

  /** Polls until stopped. Errors are ignored because the load clients already detect outages. */
  async #poll(sample: () => Promise<void>): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await sample().catch(() => {});
      await stimulusDelay(INTERVAL_MS);
    }
  }

  async #sampleHighWatermarks(): Promise<void> {
    const { topics, partitions, history } = this.#options;
    const queries = topics.flatMap((topic) =>
      Array.from({ length: partitions }, (_, partition) => ({ topic, partition, at: 'latest' as const })),
    );
    const requestedAt = Date.now();
    const options = { isolation: 'read_uncommitted', timeout: TIMEOUT_MS } as const;
    await listOffsetsOnce(this.#kafka.cluster, queries, options, (responses) => {
      for (const { topic, partition, offset } of responses.values()) {
        this.observationCount += 1;
        history.observeHighWatermark(`${topic}-${partition}`, {
          requestedAt,
          receivedAt: Date.now(),
          value: offset,
        });
      }
    });
  }

  async #sampleCommittedOffsets(group: string): Promise<void> {
    const { topics, partitions, history } = this.#options;
    const requestedAt = Date.now();
    const committed = await this.#kafka.admin.groups.committed(group, { timeout: TIMEOUT_MS });
    const receivedAt = Date.now();
    for (const topic of topics) {
      for (let partition = 0; partition < partitions; partition++) {
        // A missing partition has no committed offset. Treat it as 0, so that a lost commit shows as a
        // decrease.
        const value =
          committed.find((entry) => entry.topic === topic && entry.partition === partition)?.offset ?? 0;
        this.observationCount += 1;
        history.observeCommitted(group, `${topic}-${partition}`, { requestedAt, receivedAt, value });
      }
    }
  }
}
