// Runs the tasks and standbys of one assignment, until a rebalance or a failed commit ends it. Its successor
// recovers each task again, which takes a few requests if the local state is up to date.
//
// A turn visits only the active tasks. Records, a survey or an operator's request make a task active. The
// other tasks are polled on a timer, so their cost does not depend on the traffic of the active ones.
//
// Invariants:
// - After `stop()`, nothing touches the consumer or a store, apart from a last commit and `close()`.
// - A task that is being restored never delays the others.

import type { FetchedRecords, TopicPartition } from '@moldau/client';
import type { RawRecord } from '@moldau/client/records';
import { type GroupMetadata, RetryPolicy } from '@moldau/client/service';
import { InternalLimit, partitionKey } from '@moldau/primitives';
import { changelogTopic } from '@moldau/store-format/changelog';
import type { Description } from '@moldau/store-format/description';
import type { TaskStatus } from '../api/application.ts';
import type { Store } from '../state/store.ts';
import { Partitioning } from '../task/partitioning.ts';
import { Task, type TaskHost } from '../task/task.ts';
import { findLinks, type Links } from '../topology/links.ts';
import { describeTopology } from '../topology/description.ts';
import type { Subtopology } from '../topology/topology.ts';
import { reportAbandonedRecords } from './abandoned-records.ts';
import { AssignedTask, type InputConsumer, type TaskCommit } from './assigned-task.ts';
import { type Assignment, taskId } from './assignor.ts';
import { describeTopics, type Environment, retry, type TopicInfo } from './environment.ts';
import { requireInternalTopics, requireTopics, toCounts } from './internal-topics.ts';
import type { MetadataTopic } from './metadata-topic.ts';
import { recoverTask } from './recovery.ts';
import { type Replica, Restorer } from './restorer.ts';
import { Standby } from './standby.ts';
import { Surveyor } from './surveyor.ts';
import { InputEnds } from './input-ends.ts';

/** An assignment, and the generation of the group for which it holds. */
export interface Generation extends Assignment {
  readonly group: GroupMetadata;
}

export interface TaskManagerOptions {
  readonly consumer: InputConsumer;
  readonly metadata: MetadataTopic;
  readonly description: Description;
  readonly generation: Generation;
  /** The topics that any instance is known to have read. */
  readonly knownTopics: ReadonlySet<string>;
}

/** The tasks pause until the next commit when their buffers have this size. */
export const MAX_UNCOMMITTED_BYTES = new InternalLimit(
  'streams.uncommitted-bytes',
  8 * 1024 * 1024,
  [1, 5000],
);
/** Between two turns, the event loop handles I/O and the application's other work. */
const TURN_MS = 10;
const MAX_CHECKS_PER_TURN = new InternalLimit('streams.checks-per-turn', 1000);
/** How often an idle task is visited if it `isTimed`. This is the precision of wall-clock timers. */
export const POLL_MS = 100;
/** The other idle tasks only have to commit their progress over transaction markers. */
const UNTIMED_POLL_MS = 1000;
const PROGRESS_INTERVAL_MS = 10_000;

export class TaskManager {
  readonly generation: Generation;
  readonly restorer: Restorer;
  /** The ids of the standbys that have caught up. */
  readonly ready = new Set<string>();
  /** Undefined until the topics are known. */
  partitioning: Partitioning | undefined;
  /** The monotonic time from which a turn polls the idle tasks. */
  pollAtMs = 0;
  readonly #env: Environment;
  readonly #options: TaskManagerOptions;
  readonly #stopped = new AbortController();
  readonly #tasks: AssignedTask[] = [];
  /** The running tasks that the next turn visits, in that order. */
  readonly #active = new Set<AssignedTask>();
  /** The tasks that a turn has visited since they were last sealed. */
  readonly #unsealed = new Set<AssignedTask>();
  readonly #byInput = new Map<string, AssignedTask>();
  readonly #standbys = new Map<string, Standby>();
  readonly #loading = new Set<Task>();
  readonly #links: Links;
  #surveyor: Surveyor | undefined;
  #inputEnds: InputEnds | undefined;
  #pollUntimedAtMs = 0;
  #progressAtMs: number;

  constructor(env: Environment, options: TaskManagerOptions) {
    this.#env = env;
    this.#options = options;
    this.generation = options.generation;
    this.#links = findLinks(env.topology, env.config.ordering);
    this.restorer = new Restorer(env);
    this.#progressAtMs = env.clock.monotonic() + PROGRESS_INTERVAL_MS;
    this.#inBackground(this.#open());
  }

  get isStopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  /** Whether all tasks have been restored and taken over, and their start offsets are fixed. */
  get isRunning(): boolean {
    // After a crash, the records that are sent now would be skipped.
    if (this.hasTentativeStart) return false;
    if (this.generation.warmUps.length > 0) return false;
    return this.partitioning !== undefined && this.#tasks.every(({ task }) => task !== undefined);
  }

  /** Describes an input that no instance reads. */
  get problem(): string | undefined {
    const assigned = new Set(this.generation.owners.map(([topic]) => topic));
    const orphan = this.#env.topology.sources.find(({ topic }) => !assigned.has(topic));
    if (orphan !== undefined && this.#standbys.size === 0)
      return `no instance reads ${orphan.topic}, because the instance that started last has another topology`;
    return this.#tasks.map(({ task }) => task?.stallReason).find((reason) => reason !== undefined);
  }

  get uncommittedBytes(): number {
    return this.#unsealed.values().reduce((sum, { task }) => sum + task!.uncommittedBytes, 0);
  }

  get stores(): Store[] {
    const holders = [...this.#tasks, ...this.#standbys.values()];
    return holders.flatMap(({ replicas }) => [...replicas.values()].map(({ store }) => store));
  }

  get hasTentativeStart(): boolean {
    return this.#tasks.some(({ hasTentativeStart }) => hasTentativeStart);
  }

  get status(): TaskStatus[] {
    const describe = (
      id: string,
      state: TaskStatus['state'],
      replicas: ReadonlyMap<string, Replica>,
    ): TaskStatus => ({
      id,
      state,
      lag: [...replicas.values()].reduce((sum, replica) => sum + this.restorer.lagOf(replica), 0),
      entries: Object.fromEntries([...replicas].map(([name, { store }]) => [name, store.digest.entries])),
    });
    return [
      ...this.#tasks.map(({ id, task, replicas, lag, coverage }) => {
        if (task === undefined) return describe(id, 'restoring', replicas);
        const backfills = coverage!.scanning;
        return {
          ...describe(id, 'running', replicas),
          lag,
          ...task.timeline.status,
          ...(backfills.length > 0 && { backfills }),
        };
      }),
      ...[...this.#standbys].map(([id, { replicas }]) =>
        describe(id, this.generation.warmUps.includes(id) ? 'restoring' : 'standby', replicas),
      ),
    ];
  }

  /** Returns the active task that reads a partition. */
  findTask(place: TopicPartition): AssignedTask | undefined {
    return this.#byInput.get(partitionKey(place));
  }

  hasStandby(name: string, partition: number): boolean {
    return [...this.#standbys.values()].some(({ replicas }) => replicas.get(name)?.partition === partition);
  }

  /** Updates `ready`. Returns whether the instance has restored tasks that it can take over. */
  checkStandbys(): boolean {
    for (const [id, standby] of this.#standbys) if (standby.checkReady()) this.ready.add(id);
    const { warmUps } = this.generation;
    return warmUps.length > 0 && warmUps.every((id) => this.ready.has(id));
  }

  add(batch: FetchedRecords<RawRecord>): void {
    const assigned = this.isStopped ? undefined : this.findTask(batch.partition);
    if (assigned?.task === undefined) return;
    assigned.add(batch);
    this.#active.add(assigned);
  }

  /**
   * Processes records for a short time. Returns whether there was work.
   *
   * @param pull delivers the consumer's buffered batches to `add()`
   */
  turn(pull: () => void): boolean {
    const { clock } = this.#env;
    for (const assigned of this.#active) assigned.holdFullInputs();
    pull();
    const now = Math.floor(clock.now());
    const startedAt = clock.monotonic();
    this.#pollIdleTasks(startedAt);
    const visited = [...this.#active];
    for (const assigned of visited) {
      assigned.updatePositions(startedAt);
      assigned.task!.setTime(now, startedAt);
      this.#unsealed.add(assigned);
    }
    let checks = 0;
    let space = MAX_UNCOMMITTED_BYTES.value - this.uncommittedBytes;
    let hasWorked = false;
    for (const assigned of visited) {
      if (space <= 0) break;
      this.#active.delete(assigned);
      const task = assigned.task!;
      const limit = task.uncommittedBytes + space;
      const hasTime = (): boolean =>
        ++checks < MAX_CHECKS_PER_TURN.value && clock.monotonic() - startedAt < TURN_MS;
      const worked = assigned.work(limit, hasTime);
      if (worked || !assigned.isCaughtUp) this.#active.add(assigned);
      space = limit - task.uncommittedBytes;
      if (task.notReady !== undefined) this.#loadSerde(task);
      hasWorked ||= worked;
      if (worked && !hasTime()) break;
    }
    for (const assigned of visited) assigned.releaseInputs();
    if (this.#surveyor?.isDue(timelinesOf(visited), startedAt) === true)
      this.#surveyor.start(timelinesOf(this.#tasks), startedAt, () => this.#activate(this.#tasks));
    this.#inputEnds?.poll(timelinesOf(visited), () => this.#env.wake());
    return hasWorked;
  }

  /** Reports the restorations from time to time. */
  logProgress(nowMs: number): void {
    if (nowMs < this.#progressAtMs || this.isRunning) return;
    this.#progressAtMs = nowMs + PROGRESS_INTERVAL_MS;
    for (const { id, state, lag } of this.status)
      if (state === 'restoring')
        this.#env.logger.info({ event: 'streams.restoring', task: id, lag }, 'task is being restored');
  }

  seal(): TaskCommit[] {
    const tasks = [...new Set([...this.#unsealed, ...this.#active])];
    this.#unsealed.clear();
    const parts = tasks.map((assigned) => assigned.seal('start'));
    if (parts.every((part) => part === undefined)) return [];
    return tasks.flatMap(
      (assigned, index) => parts[index] ?? (assigned.lag > 0 ? assigned.seal('join') : undefined) ?? [],
    );
  }

  stop(): void {
    this.#stopped.abort();
    this.restorer.close();
    this.#env.wake();
  }

  /** Discards what is not committed. No commit may be in flight. */
  close(): void {
    this.stop();
    for (const { task } of this.#tasks) task?.close();
  }

  #activate(tasks: readonly AssignedTask[]): void {
    for (const assigned of tasks) if (assigned.task !== undefined) this.#active.add(assigned);
    this.#env.wake();
  }

  #pollIdleTasks(nowMs: number): void {
    if (nowMs < this.pollAtMs) return;
    this.pollAtMs = nowMs + POLL_MS;
    const pollsAll = nowMs >= this.#pollUntimedAtMs;
    if (pollsAll) this.#pollUntimedAtMs = nowMs + UNTIMED_POLL_MS;
    for (const assigned of this.#tasks)
      if (assigned.task !== undefined && (pollsAll || assigned.task.isTimed)) this.#active.add(assigned);
  }

  async #open(): Promise<void> {
    const env = this.#env;
    const { topology } = env;
    const { signal } = this.#stopped;
    const names = [...new Set([...topology.sources.map(({ topic }) => topic), ...topology.internalTopics])];
    const topics = await retry(env, signal, () => describeTopics(env.kafka, names, signal));
    signal.throwIfAborted();
    requireInternalTopics(topology, topics);
    requireTopics(topics, names);
    const owners = new Map(this.generation.owners);
    // The leader may know of added partitions before this instance's broker does.
    const known = [...toCounts(topics)].map(
      ([name, count]) => [name, Math.max(count, owners.get(name)?.length ?? 0)] as const,
    );
    const counts = topology.countPartitions(new Map(known));
    describeTopology(env, counts, this.#options.description);
    const partitioning = (this.partitioning = new Partitioning(topology, counts));
    for (const subtopology of topology.subtopologies)
      for (let partition = 0; partition < partitioning.countTasks(subtopology); partition++)
        this.#openTask(subtopology, partition, topics, owners);
    this.#surveyor = new Surveyor(env, this.#links, partitioning, signal);
    this.#inputEnds = new InputEnds(env, signal);
    const unassigned = [...this.#options.knownTopics].filter((topic) => !owners.has(topic));
    this.#inBackground(reportAbandonedRecords(env, this.#options, unassigned, signal));
    env.wake();
  }

  #openTask(
    subtopology: Subtopology,
    partition: number,
    topics: ReadonlyMap<string, TopicInfo>,
    owners: ReadonlyMap<string, readonly number[]>,
  ): void {
    const { topology, state } = this.#env;
    const id = taskId({ inputs: subtopology.sources.map(({ topic }) => topic).sort() }, partition);
    const hasPartition = (topic: string): boolean => partition < this.partitioning!.count(topic);
    const inputs = subtopology.sources
      .filter(({ topic }) => hasPartition(topic))
      .map((source) => {
        const { id: topicId, leaderEpochs } = topics.get(source.topic)!;
        return { topic: source.topic, partition, source, topicId, leaderEpoch: leaderEpochs[partition] };
      });
    const isActive = inputs.every(({ topic }) => owners.get(topic)?.[partition] === this.generation.self);
    if (!isActive && !this.generation.standby.includes(id)) return;
    const replicas = new Map<string, Replica>();
    for (const { name } of subtopology.stores) {
      const topic = changelogTopic(topology.id, name);
      if (hasPartition(topology.sourcesOfStore(name)[0]!.topic))
        replicas.set(name, {
          store: state.open(name, partition),
          topic,
          topicId: topics.get(topic)!.id,
          partition,
        });
    }
    if (!isActive) {
      const standby = new Standby(this.restorer, replicas);
      this.#standbys.set(id, standby);
      return this.#inBackground(standby.open(this.#env, this.#stopped.signal));
    }
    const assigned = new AssignedTask(this.#options.consumer, {
      id,
      subtopology,
      partition,
      inputs,
      replicas,
    });
    this.#tasks.push(assigned);
    for (const input of inputs) this.#byInput.set(partitionKey(input), assigned);
    this.#inBackground(this.#recover(assigned));
  }

  async #recover(assigned: AssignedTask): Promise<void> {
    const env = this.#env;
    const { clock, config, topology, counters, state } = env;
    const { signal } = this.#stopped;
    const recovery = { ...this.#options, env, restorer: this.restorer, signal };
    const recovered = await recoverTask(recovery, assigned);
    signal.throwIfAborted();
    const retries = new RetryPolicy(config.retry ?? {}, env.kafka.cluster.random);
    recovered.rollBack();
    const outcome = config.onFailure === 'skip' ? 'skipped' : 'dead-lettered';
    const host: TaskHost = {
      ...config,
      topology,
      counters,
      countedBy: env.countedBy,
      topicLimits: env.topicLimits,
      compactionLags: env.compactionLags,
      partitioning: this.partitioning!,
      links: this.#links,
      backfills: recovered.coverage.backfills,
      openStore: (name, partition) => state.open(name, partition),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
      retryDelay: (error, attempt) => retries.nextDelay(error, attempt),
      wake: () => this.#activate([assigned]),
      onFailed: (error) =>
        env.logger.warn({ event: 'streams.record_failed', outcome, err: error }, 'record failed'),
    };
    assigned.run(
      new Task(host, assigned.subtopology, assigned.partition, clock.now(), clock.monotonic()),
      recovered,
    );
    env.logger.info({ event: 'streams.task_running', task: assigned.id }, 'task is running');
    this.#activate([assigned]);
  }

  #loadSerde(task: Task): void {
    if (this.#loading.has(task)) return;
    this.#loading.add(task);
    const loaded = retry(this.#env, this.#stopped.signal, task.notReady!.load).then(() => {
      task.notReady = undefined;
      this.#loading.delete(task);
      this.#env.wake();
    });
    this.#inBackground(loaded);
  }

  #inBackground(work: Promise<void>): void {
    work.catch((error: unknown) => this.isStopped || this.#env.fail(error));
  }
}

const timelinesOf = (tasks: readonly AssignedTask[]) => tasks.flatMap(({ task }) => task?.timeline ?? []);
