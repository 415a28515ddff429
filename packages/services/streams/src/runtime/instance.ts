// One running instance of an application. A single loop does all its work, so nothing else needs a lock.
//
//           +-------------------------------- loop ---------------------------------+
//           | replace the tasks? -> flush -> restore -> process -> start a commit   |
//           +-----------------------------------------------------------------------+
//   rebalance:      commit --> close the tasks --> join --> recover the assigned tasks
//   failed commit:             close the tasks ----------> recover the same tasks
//
// Processing continues while one commit is in flight. Rebalances are eager: no transaction spans two
// generations of the group, and a task that stays keeps its cache.
//
// Invariant: the tasks are closed only when no commit is in flight.

import type { CustomAssignor, Status } from '@moldau/client';
import { withAbort } from '@moldau/client/cluster';
import type { OffsetResetMessage } from '@moldau/client/diagnostics';
import type { RawRecord } from '@moldau/client/records';
import { messageOf, SupervisedLoop } from '@moldau/client/service';
import { invariant, sleep } from '@moldau/primitives';
import { applicationPrefix } from '@moldau/protocol/reserved-names';
import type { Description } from '@moldau/store-format/description';
import type { StreamsProgress } from '../api/application.ts';
import type { InputConsumer } from './assigned-task.ts';
import {
  type Assignment,
  ASSIGNOR_NAME,
  assignTasks,
  type MemberReport,
  parseAssignment,
  parseReport,
  reportSubtopology,
  taskId,
} from './assignor.ts';
import { type CommitResult, Committer } from './committer.ts';
import { codeOf, type Environment } from './environment.ts';
import { Feed, WOKEN } from './feed.ts';
import { GlobalTables } from './global-tables.ts';
import { createCountedBy } from '../task/counters.ts';
import { SurveyClock } from '../time/survey-clock.ts';
import { HealthMonitor } from './health-monitor.ts';
import { dataLost, prepareTopics } from './internal-topics.ts';
import { MetadataTopic } from './metadata-topic.ts';
import { type Generation, MAX_UNCOMMITTED_BYTES, POLL_MS, TaskManager } from './task-manager.ts';

const HEARTBEAT_MS = 1000;
const CHECK_INTERVAL_MS = 10_000;
/** How long a failed instance tries to store its error, which only the console and the CLI read. */
const FAILURE_REPORT_MS = 2000;
/** Consecutive failed commits after which the instance is `stalled`. */
const STALL_THRESHOLD = 3;

/** The client's messages for these errors give advice that applies only to an application's own producer. */
const COMMIT_FAILURE_REASONS: ReadonlyMap<string | undefined, string> = new Map([
  ['ABORTED', 'the instance has lost its tasks'],
  ['PRODUCER_FENCED', 'the brokers have ended the transaction, as after a timeout, a failover or a restore'],
]);

/** What happens to the uncommitted work of the tasks when their generation ends. */
type PendingWork = 'commit' | 'discard';

export class Instance {
  readonly env: Environment;
  /** Undefined before the first assignment, and during a rebalance. */
  tasks: TaskManager | undefined;
  globals: GlobalTables | undefined;
  /** Called after each turn of the loop. */
  onTurn = (): void => {};
  readonly #metadata: MetadataTopic;
  readonly #monitor: HealthMonitor;
  /** Counts the failed commits, and chooses the backoff before the tasks are recovered. */
  readonly #commits: SupervisedLoop;
  readonly #closing = new AbortController();
  readonly #ended = new AbortController();
  /** The repartition topics of earlier deployments, and the topics of all assignments since the start. */
  readonly #knownTopics = new Set<string>();
  /** Set by `close()`. The deadline is in monotonic time. */
  #closeRequest: { readonly leave: boolean; readonly deadlineMs: number } | undefined;
  #failure: { readonly error: unknown } | undefined;
  /** The deletion of an earlier failure. Undefined until the topics are known to fit this topology. */
  #failureDeleted: Promise<void> | undefined;
  #committer: Committer | undefined;
  #feed: Feed<RawRecord> | undefined;
  #generation: Generation | undefined;
  #lastAssignment: Assignment | undefined;
  /** Ends the revocation that is waiting for the last commit. */
  #endRevocation: (() => void) | undefined;
  #commit: { readonly done: Promise<void>; readonly abort: AbortController } | undefined;
  /** Requests the rebalance in which this instance takes over the tasks that it has restored. */
  #followUp: (() => void) | undefined;
  /** The standbys that had caught up when the last tasks were closed, or have by now. */
  #ready: ReadonlySet<string> = new Set();
  /** False once the work of the current tasks must be discarded. */
  #mayCommit = false;
  #commitAtMs = 0;
  #recoverAtMs = 0;
  /** Undefined before the first turn. */
  #checkAtMs: number | undefined;
  /** Ends the current wait of the loop. */
  #woken: AbortController | undefined;
  /** Whether `wake()` was called since the start of the last turn. */
  #isWoken = false;

  constructor(
    env: Omit<
      Environment,
      'wake' | 'fail' | 'problems' | 'topicLimits' | 'compactionLags' | 'countedBy' | 'surveyClock'
    >,
  ) {
    this.env = {
      ...env,
      problems: new Map(),
      countedBy: createCountedBy(),
      surveyClock: new SurveyClock(),
      topicLimits: new Map(),
      compactionLags: new Map(),
      wake: () => this.#wake(),
      fail: (error) => this.#fail(error),
    };
    this.#metadata = new MetadataTopic(env.kafka, env.topology.id);
    this.#monitor = new HealthMonitor(this.env, this.#closing.signal);
    const { random } = env.kafka.cluster;
    this.#commits = new SupervisedLoop({ clock: env.clock, random, signal: this.#closing.signal });
  }

  get status(): Status & Pick<StreamsProgress, 'tasks'> {
    const manager = this.tasks?.isStopped === false ? this.tasks : undefined;
    const tasks = manager?.status ?? [];
    if (this.#closing.signal.aborted) return { state: 'closing', tasks };
    const reason = this.#findStallReason(manager);
    if (reason !== undefined) return { state: 'stalled', reason, tasks };
    if (manager === undefined) return { state: this.#lastAssignment ? 'rebalancing' : 'starting', tasks };
    return { state: manager.isRunning && this.globals!.isReady ? 'running' : 'restoring', tasks };
  }

  /** Runs until `close()` or a failure, and then releases everything. */
  async run(): Promise<void> {
    const { env } = this;
    const { signal } = this.#closing;
    try {
      const description = await this.#prepareTopics();
      this.#failureDeleted = this.#metadata.deleteFailure(signal).catch(() => {});
      for (const topic of description.repartitionTopics) this.#knownTopics.add(topic);
      this.#committer = new Committer(env, this.#metadata);
      await this.#committer.start(signal);
      this.globals = new GlobalTables(env, signal);
      this.#join(description);
      while (!signal.aborted) {
        if (this.tasks?.isStopped === true || this.#endRevocation !== undefined) await this.#closeTasks();
        else if (this.#turn(description)) await new Promise<void>((resolve) => env.clock.defer(resolve));
        else await this.#wait();
      }
    } catch (error) {
      if (!signal.aborted) this.#fail(error);
    }
    await this.#shutDown();
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Makes `run()` end. */
  close(options: { readonly leave?: boolean; readonly timeout?: number } = {}): void {
    if (this.#closing.signal.aborted) return;
    const { clock, kafka } = this.env;
    const { leave = true, timeout = kafka.cluster.closeTimeout } = options;
    this.#closeRequest = { leave, deadlineMs: clock.monotonic() + timeout };
    this.#closing.abort();
    this.tasks?.stop();
    this.#wake();
    // This also ends a commit that waits for an unreachable broker.
    void kafka.cluster
      .trackClose(sleep(clock, timeout, this.#ended.signal))
      .then(() => this.#committer?.close(0));
  }

  get #consumer(): InputConsumer {
    return this.#feed!.consumer;
  }

  #findStallReason(manager: TaskManager | undefined): string | undefined {
    const consumers = [this.#feed, manager?.restorer.feed, this.globals?.feed].map((feed) => feed?.consumer);
    for (const client of [...consumers, this.#committer]) {
      const status = client?.status;
      if (status?.state === 'stalled') return status.reason;
    }
    const { failures, status } = this.#commits;
    if (failures >= STALL_THRESHOLD) return `${failures} commits in a row have failed: ${status.reason}`;
    const [problem] = this.env.problems.values();
    return problem ?? manager?.problem;
  }

  async #prepareTopics(): Promise<Description> {
    const { env } = this;
    const timer = env.clock.setTimer(CHECK_INTERVAL_MS, () => {
      if (!env.problems.has(timer))
        report('the brokers have not described or created the topics yet. Check their address');
    });
    function report(reason: string | undefined): void {
      if (reason === undefined) {
        timer.cancel();
        env.problems.delete(timer);
        return;
      }
      if (env.problems.get(timer) === reason) return;
      env.problems.set(timer, reason);
      env.logger.warn({ event: 'streams.stalled', reason }, 'application makes no progress');
    }
    try {
      return await prepareTopics(env, this.#metadata, this.#closing.signal, report);
    } finally {
      report(undefined);
    }
  }

  #join(description: Description): void {
    const { kafka, config, topology } = this.env;
    const consumer: InputConsumer = kafka.consumer({
      group: topology.id,
      topics: topology.sources.map(({ topic }) => topic),
      assignors: [this.#createAssignor(description)],
      from: 'earliest',
      onOffsetReset: (reset) => this.#onOffsetReset(reset),
      autoCommit: false,
      sessionTimeout: config.sessionTimeout,
      heartbeatInterval: Math.min(HEARTBEAT_MS, Math.floor(config.sessionTimeout / 3)),
      onRebalance: {
        assigned(partitions) {
          // Each task seeks to its own offsets when it has been recovered.
          consumer.pause(partitions);
          for (const partition of partitions) consumer.seek(partition, 0);
        },
        revoked: () =>
          new Promise((resolve) => {
            this.#endRevocation = resolve;
            this.#setGeneration(undefined, 'commit');
            if (this.#closing.signal.aborted && this.tasks === undefined) resolve();
          }),
        lost: () => {
          this.env.surveyClock.noteOutage();
          this.#setGeneration(undefined, 'discard');
        },
      },
    });
    this.#feed = new Feed(consumer, (batch) => this.tasks?.add(batch));
    consumer.start();
    // The lock on the state directory proves that this member is gone. Without its removal, the rebalance
    // would wait for its session to expire.
    const { memberId } = this.#committer!;
    if (memberId !== undefined)
      kafka.admin.groups
        .removeMembers(topology.id, [{ memberId }], { signal: this.#closing.signal })
        .catch(() => {});
  }

  /** The tasks never continue at an offset that the consumer has chosen. */
  #onOffsetReset({ topic, partition, reason, previousOffset }: OffsetResetMessage): void {
    const { id } = this.env.topology;
    if (reason === 'out-of-range')
      return this.#fail(
        dataLost(
          id,
          `offset ${previousOffset} of ${topic}-${partition} no longer exists, so records were deleted before they ` +
            'were processed. To continue without them, stop every instance and run ' +
            `"moldau groups seek ${id} --topic ${topic}:${partition} --to earliest".`,
        ),
      );
    this.#consumer.pause(this.#consumer.assignment);
    this.#mayCommit = false;
    this.tasks?.stop();
  }

  #createAssignor({ revision }: Description): CustomAssignor {
    const { topology, config, state } = this.env;
    const subtopologies = topology.subtopologies.map((each) => reportSubtopology(topology, each));
    const report = (): MemberReport => {
      const { owners = [], self, standby = [] } = this.#lastAssignment ?? {};
      const active = owners.flatMap(([topic, members]) => {
        const own = subtopologies.find(({ inputs }) => inputs.includes(topic));
        return members.flatMap((member, partition) => (own && member === self ? taskId(own, partition) : []));
      });
      const versions = Object.fromEntries(Array.from(state.stores, ({ id, header }) => [id, header.version]));
      const { endpoint, standbys } = config;
      const { outputs } = topology;
      return {
        revision,
        endpoint,
        standbys,
        subtopologies,
        outputs,
        active: [...new Set(active)],
        standby,
        ready: [...this.#ready],
        versions,
      };
    };
    return {
      name: ASSIGNOR_NAME,
      get userData() {
        return Buffer.from(JSON.stringify(report()));
      },
      assign(counts, members) {
        const valid = members.flatMap(({ memberId, userData, topics }) => {
          const parsed = parseReport(userData, topics);
          return parsed === undefined ? [] : { memberId, parsed };
        });
        return new Map(
          assignTasks(
            valid.map(({ parsed }) => parsed),
            counts,
          ).map(({ partitions, ...assignment }, index) => [
            valid[index]!.memberId,
            Object.assign(partitions, { userData: Buffer.from(JSON.stringify(assignment)) }),
          ]),
        );
      },
      onAssignment: (userData, rebalance) => {
        try {
          const assignment = parseAssignment(userData);
          const group = this.#consumer.groupMetadata!;
          this.#committer!.memberId = group.memberId;
          this.#lastAssignment = assignment;
          for (const [topic] of assignment.owners) this.#knownTopics.add(topic);
          this.#followUp = rebalance;
          this.env.counters.rebalances++;
          this.#setGeneration({ ...assignment, group }, 'discard');
        } catch (error) {
          this.#fail(error);
        }
      },
    };
  }

  /** Stops the current tasks. The loop closes them, and then opens those of `generation`. */
  #setGeneration(generation: Generation | undefined, pendingWork: PendingWork): void {
    this.#generation = generation;
    this.#recoverAtMs = 0;
    if (pendingWork === 'discard') {
      this.#mayCommit = false;
      this.#commit?.abort.abort();
    }
    this.tasks?.stop();
    this.#wake();
  }

  /** Returns whether there is more work. */
  #turn(description: Description): boolean {
    const { clock, state, config } = this.env;
    const consumer = this.#consumer;
    const nowMs = clock.monotonic();
    this.#isWoken = false;
    // The client closes its consumers first.
    if (consumer.status.state === 'closed') {
      this.close();
      return true;
    }
    if (this.tasks === undefined && this.#generation !== undefined && nowMs >= this.#recoverAtMs) {
      this.tasks = new TaskManager(this.env, {
        consumer,
        metadata: this.#metadata,
        description,
        generation: this.#generation,
        knownTopics: this.#knownTopics,
      });
      this.#mayCommit = true;
      this.#ready = this.tasks.ready;
    }
    const { tasks } = this;
    let hasWorked = state.maintain(nowMs);
    if (state.isFull) return true;
    if (this.globals!.turn()) hasWorked = true;
    if (tasks?.restorer.turn() === true) hasWorked = true;
    // Without tasks, the pull only reports a failure of the consumer.
    if (tasks === undefined) this.#feed!.pull(1);
    else if (this.globals!.isReady && tasks.turn(() => this.#feed!.pull(Infinity))) hasWorked = true;
    const isDue =
      nowMs >= this.#commitAtMs ||
      tasks?.hasTentativeStart === true ||
      (tasks?.uncommittedBytes ?? 0) >= MAX_UNCOMMITTED_BYTES.value;
    if (tasks !== undefined && this.#commit === undefined && isDue && this.#startCommit(tasks))
      this.#commitAtMs = nowMs + config.commitInterval;
    this.#doPeriodicWork(nowMs);
    this.onTurn();
    return hasWorked;
  }

  #doPeriodicWork(nowMs: number): void {
    const { tasks } = this;
    tasks?.logProgress(nowMs);
    if (tasks?.isStopped === false && tasks.checkStandbys()) {
      this.#followUp?.();
      this.#followUp = undefined;
    }
    this.#committer!.purge(nowMs, this.#closing.signal);
    if (this.#checkAtMs !== undefined && nowMs < this.#checkAtMs) return;
    // The first call is too early for a report.
    if (this.#checkAtMs !== undefined) this.#monitor.check(this.status, this.globals!.loading);
    this.#checkAtMs = nowMs + CHECK_INTERVAL_MS;
    if (tasks?.isRunning !== true) return;
    this.env.state.dropUnused(new Set([...tasks.stores, ...this.globals!.stores.values()]), nowMs);
  }

  /** Returns false if there is nothing to commit. */
  #startCommit(tasks: TaskManager): boolean {
    invariant(this.#commit === undefined, 'commit starts while another is in flight');
    const parts = this.#mayCommit ? tasks.seal() : [];
    if (parts.length === 0) return false;
    const abort = new AbortController();
    const done = this.#committer!.commit(parts, tasks.generation.group, abort.signal)
      .then((result) => this.#onCommitEnded(tasks, result))
      .catch((error: unknown) => this.#fail(error))
      .finally(() => {
        this.#commit = undefined;
        this.#wake();
      });
    this.#commit = { done, abort };
    return true;
  }

  #onCommitEnded(tasks: TaskManager, result: CommitResult): void {
    const { counters, clock, logger } = this.env;
    if (result.ok) {
      counters.commits++;
      this.#commits.reportProgress();
      return;
    }
    const { error } = result;
    counters.failedCommits++;
    const delayMs = this.#commits.reportFailure(error);
    const reason = COMMIT_FAILURE_REASONS.get(codeOf(error)) ?? messageOf(error);
    logger.warn(
      { event: 'streams.commit_failed', reason, err: error },
      'commit failed, so its records are processed again',
    );
    this.#mayCommit = false;
    tasks.stop();
    if (tasks.generation !== this.#generation) return;
    this.#consumer.pause(this.#consumer.assignment);
    this.#recoverAtMs = clock.monotonic() + delayMs;
  }

  async #closeTasks(): Promise<void> {
    const { tasks } = this;
    await this.#commit?.done;
    if (tasks !== undefined && this.#startCommit(tasks)) await this.#commit!.done;
    invariant(this.#commit === undefined, 'tasks are closed while a commit is in flight');
    tasks?.close();
    this.tasks = undefined;
    this.#endRevocation?.();
    this.#endRevocation = undefined;
  }

  /** Waits for records, for a call of `wake()`, or until something can be due. */
  async #wait(): Promise<void> {
    const { clock } = this.env;
    if (this.#isWoken) return await new Promise<void>((resolve) => clock.defer(resolve));
    const woken = new AbortController();
    this.#woken = woken;
    const nowMs = clock.monotonic();
    const dueAtMs = Math.min(...[this.#commitAtMs, this.tasks?.pollAtMs ?? 0].filter((atMs) => atMs > nowMs));
    const timeout = sleep(clock, Math.min(dueAtMs - nowMs + 1, POLL_MS), woken.signal);
    const takesInput =
      this.globals!.isReady && (this.tasks?.uncommittedBytes ?? 0) < MAX_UNCOMMITTED_BYTES.value;
    const feeds = [takesInput ? this.#feed : undefined, this.tasks?.restorer.feed, this.globals!.feed];
    await Promise.all([
      timeout.then(() => woken.abort(WOKEN)),
      ...feeds.flatMap((feed) => feed?.wait(woken) ?? []),
    ]);
    this.#woken = undefined;
  }

  #wake(): void {
    this.#isWoken = true;
    this.#woken?.abort(WOKEN);
  }

  #fail(error: unknown): void {
    const code = codeOf(error);
    // What was processed before a failed record is correct, and the offset then points to that record.
    this.#mayCommit &&= code === 'RECORD_FAILED';
    // The client was closed, or `close()` has ended a commit.
    if (code !== 'CLOSED') this.#failure ??= { error: addPermissionAdvice(this.env.topology.id, error) };
    this.close();
  }

  async #shutDown(): Promise<void> {
    const { state, clock } = this.env;
    const { leave, deadlineMs } = this.#closeRequest!;
    await this.#closeTasks();
    this.#monitor.reportDisorder();
    const timeout = Math.max(0, deadlineMs - clock.monotonic());
    this.globals?.close();
    await Promise.all([
      this.#feed?.consumer.close({ leave, timeout }).catch(() => {}),
      this.#committer?.close(0),
    ]);
    this.#ended.abort();
    try {
      if (codeOf(this.#failure?.error) !== 'STATE_FAILED') state.flush();
    } catch (error) {
      this.#failure ??= { error };
    }
    state.database.close();
    await this.#reportFailure();
  }

  /** A start that was rejected reports nothing, because it must leave the topics unchanged. */
  async #reportFailure(): Promise<void> {
    if (this.#failure === undefined || this.#failureDeleted === undefined) return;
    const { error } = this.#failure;
    const expired = new AbortController();
    const timer = this.env.clock.setTimer(FAILURE_REPORT_MS, () => expired.abort());
    const written = this.#failureDeleted.then(() => this.#metadata.writeFailure(error, expired.signal));
    await withAbort(written, expired.signal, 'reporting the failure').catch(() => {});
    timer.cancel();
  }
}

function addPermissionAdvice(id: string, error: unknown): unknown {
  if (codeOf(error)?.endsWith('AUTHORIZATION_FAILED') === true)
    (error as Error).message +=
      ` The application needs to read its inputs and the group ${id}, to write its outputs and the transactional` +
      ` ids ${applicationPrefix(id)}*, and to create, read and write the topics with that prefix.`;
  return error;
}
