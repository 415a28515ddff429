// One worker of a Connect cluster, as in Kafka Connect's distributed mode. Workers share state through three
// compacted topics. They contact each other directly only to forward REST requests.
//
//     REST ──> leader ──write──> connect-configs ──> every worker starts and stops the tasks in its slots
//                                                                     │
//     REST <── any worker <── connect-status <──── task status ───────┘
//
// Each task has a slot, which is a partition of the offsets topic. A worker runs the tasks whose partitions
// the worker group assigns to it (see task-assignment.ts). It also runs every collector (task-placement.ts).
//
// No behaviour depends on receiving one particular message. `#reconcile` repeatedly compares the
// topics with the running tasks, and acts only on the difference.

import type { Kafka, Logger, Producer, Status } from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster';
import { withFields } from '@moldau/client/logger';
import { Mutex } from '@moldau/primitives';
import type { Timer } from '@moldau/runtime';
import type { RawConfig } from '../config/parse-config.ts';
import type { ConnectorAccess } from '../plan/connector-access.ts';
import { planConnectors, type PlannedSink } from '../plan/connector-plan.ts';
import { type ConnectorDefinition, ConnectorFailure } from '../api/connector.ts';
import type { ConnectorStatus, RunningConnector } from '../lifecycle/running-connector.ts';
import { openSupervisedConnector } from '../lifecycle/supervised-connector.ts';
import { errorMessage } from '../toolkit/retry.ts';
import { sinkGroupId } from '../sink/sink-config.ts';
import { CollectorListener, type CollectorOptions } from '../source/collector-listener.ts';
import { type OffsetsTopic, SourceOffsetStore } from '../source/source-offsets.ts';
import { fenceSource, toTransactionalId } from '../source/source-producer.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import {
  CompactedTopic,
  OFFSETS_TOPIC,
  type RecordHandler,
  type TopicEntry,
} from '../runtime/compacted-topic.ts';
import { ConfigMigration } from './config-migration.ts';
import { ConfigSecrets, rejectEncrypted } from './config-secrets.ts';
import { type StoredConnector, StoredConnectors } from './config-store.ts';
import { OffsetBackup } from '../lifecycle/offset-backup.ts';
import { SinkWatcher } from '../lifecycle/sink-watcher.ts';
import {
  offsetsKey,
  resetKey,
  type State,
  type StoredState,
  StoredStates,
  type TaskCondition,
  taskKey,
  topicRecord,
} from './status-store.ts';
import { captureReport } from './capture-report.ts';
import { inheritConverters } from './inherit-converters.ts';
import { type Leader, missingConfigRecords, missingStatusRecords, slotLoads } from './task-assignment.ts';
import { findTaskDemand, type PlacedTask, placeTasks, summarizeCollectors } from './task-placement.ts';
import { StallMonitor } from './stall-monitor.ts';
import { findSinkGroup, storedSinks } from './stored-sinks.ts';
import { WorkerGroup } from './worker-group.ts';
import { type TaskSpec, type WorkerTask, WorkerTasks } from './worker-tasks.ts';

export interface WorkerOptions extends CollectorOptions {
  readonly kafka: Kafka;
  /** The host:port at which other workers reach this worker's REST API. It is also the worker id. */
  readonly worker: string;
  /** Workers with the same group id share their connectors. */
  readonly group: string;
  readonly topics: { readonly configs: string; readonly offsets: string; readonly states: string };
  /** The replication factor for creating the three topics. Default: the broker's default. */
  readonly replicationFactor?: number | undefined;
  /** How long the group waits for a worker's heartbeat before it reassigns the worker's tasks, in ms. */
  readonly sessionTimeout: number;
  readonly plugins: readonly ConnectorDefinition[];
  /**
   * The worker's converter configs: `key.converter`, `value.converter` and their sub-keys. They apply to
   * connectors that do not configure their own converters.
   */
  readonly converters: RawConfig;
  readonly access: ConnectorAccess;
  readonly logger: Logger;
  readonly setLogLevel: (logger: string, level: string) => void;
}

interface AssignedTask {
  readonly connector: string;
  readonly task: number;
  readonly state: State;
  readonly condition?: TaskCondition | undefined;
  /** Undefined if the task is paused or has not been opened. */
  readonly status: ConnectorStatus | undefined;
}

/** The partition count of the status topic. This is Kafka Connect's default. */
const STATE_PARTITIONS = 5;
const RECONCILE_INTERVAL_MS = 1000;
/** How long a REST request waits for a rebalance to complete. */
const REBALANCE_WAIT_MS = 30_000;

export class ConnectWorker {
  readonly options: WorkerOptions;
  readonly connectors: StoredConnectors;
  readonly secrets: ConfigSecrets;
  readonly states = new StoredStates();
  /** The offsets of source connectors. */
  readonly offsets = new SourceOffsetStore();
  /** Rejects when the worker fails permanently. */
  readonly ended: Promise<never>;
  readonly collectors: CollectorListener;
  readonly stalls: StallMonitor = new StallMonitor(this);
  readonly sinkWatcher: SinkWatcher;
  /** A request or the migration holds it to change a connector, so that changes apply one at a time. */
  readonly changeMutex = new Mutex();
  readonly #migration: ConfigMigration = new ConfigMigration(this);
  readonly #fail: (error: Error) => void;
  readonly #producer: Producer;
  readonly #tasks: WorkerTasks;
  readonly #keysBeingWritten = new Set<string>();
  #topics!: {
    readonly configs: CompactedTopic;
    readonly offsets: CompactedTopic;
    readonly states: CompactedTopic;
  };
  readonly #group: WorkerGroup;
  #offsetBackup!: OffsetBackup;
  #timer: Timer | undefined;
  #watchedSinks = '';
  #hasJoined = false;
  #closing = false;
  #loading: Promise<void> | undefined;
  /** Why the worker does not join its group yet. */
  #holdReason: string | undefined;
  /** True if a call of `#reconcile` is scheduled. */
  #reconcileScheduled = false;

  /** Creates a worker that only validates configs, until `load()` and `join()` are called. */
  constructor(options: WorkerOptions) {
    this.options = options;
    this.collectors = new CollectorListener(options, this.clock);
    this.#producer = options.kafka.producer();
    const { promise, reject } = Promise.withResolvers<never>();
    promise.catch(() => {});
    this.ended = promise;
    this.#fail = reject;
    this.#tasks = new WorkerTasks({
      createScope: ({ connector }) => new TaskScope(this.clock, withFields(options.logger, { connector })),
      open: (spec, scope) => this.#open(spec, scope),
      onStateChange: () => this.#reconcile(),
    });
    this.secrets = new ConfigSecrets(options.kafka, options.topics.configs, options.plugins);
    this.connectors = new StoredConnectors(
      { restart: (request) => this.#tasks.restart(request), setLogLevel: options.setLogLevel },
      (name, config) => this.secrets.decrypt(name, config),
    );
    this.#group = this.#createGroup();
    this.sinkWatcher = new SinkWatcher({
      ...options,
      owner: options.group,
      sinks: () => storedSinks(this.connectors.all, options),
      isResponsible: () => this.#group.isLeader,
    });
  }

  /**
   * Starts a worker. Resolves when it has read all connectors and joined the group.
   *
   * @throws KafkaError, or an Error if an internal topic is misconfigured
   */
  static async open(options: WorkerOptions): Promise<ConnectWorker> {
    const worker = new ConnectWorker(options);
    await worker.load();
    worker.join();
    await Promise.race([worker.#group.waitUntilStable(), worker.ended]).catch(async (error: unknown) => {
      // The collectors have already bound their port.
      await worker.close().catch(() => {});
      throw error;
    });
    return worker;
  }

  /**
   * Creates the internal topics if they are missing, and reads them.
   *
   * @throws KafkaError, or an Error if an internal topic is misconfigured
   */
  load(): Promise<void> {
    this.#loading ??= this.#openTopics().then(() => this.#createOffsetBackup());
    this.#loading.catch(this.#fail);
    return this.#loading;
  }

  /** Makes the status of this worker's former tasks say why it has not joined its group. */
  hold(reason: string): void {
    this.#holdReason = reason;
  }

  /** Joins the group, which assigns tasks to this worker. Call it once, after `load()` has resolved. */
  join(): void {
    this.#holdReason = undefined;
    this.#hasJoined = true;
    this.#group.join();
    this.#reconcile();
    this.#schedulePeriodicReconcile();
  }

  get clock(): Kafka['cluster']['clock'] {
    return this.options.kafka.cluster.clock;
  }

  /** The status of the worker's membership in its group. */
  get status(): Status {
    const reason = this.#group.stallReason;
    if (reason !== undefined) return { state: 'stalled', reason };
    return { state: this.#group.running ? 'running' : 'rebalancing' };
  }

  get offsetsTopic(): OffsetsTopic {
    return { topic: this.#topics.offsets, store: this.offsets };
  }

  get offsetBackup(): OffsetBackup {
    return this.#offsetBackup;
  }

  /** The names of the connectors that have failed, or have a failed task or table on any worker. */
  get failedConnectors(): readonly string[] {
    return this.connectors.all.flatMap((connector) => {
      const tasks = connector.slots.map((_, task) => this.taskState(connector.name, task));
      const states = [this.states.currentConnector(connector), ...tasks];
      const hasFailedTable = tasks.some((task) =>
        task?.capture?.tables.some(({ state }) => state === 'set-aside'),
      );
      return hasFailedTable || states.some((each) => each?.state === 'FAILED') ? connector.name : [];
    });
  }

  /** True until the worker has tried to start each of its collectors. */
  get isStarting(): boolean {
    return !this.#hasJoined || this.collectors.state === 'starting';
  }

  /** The tasks of this worker, including paused ones. */
  get assignedTasks(): AssignedTask[] {
    const paused = this.#placeTasks()
      .filter(({ connector }) => connector.targetState === 'PAUSED')
      .map(({ spec: { connector, task } }) => ({
        connector,
        task,
        state: 'PAUSED' as const,
        status: undefined,
      }));
    const started = this.#tasks.all
      .filter(({ spec }) => this.connectors.get(spec.connector)?.targetState !== 'PAUSED')
      .map(({ spec: { connector, task }, state, condition, status }) => ({
        connector,
        task,
        state,
        condition,
        status,
      }));
    const lost = this.connectors.all.flatMap(({ name, slots }) =>
      [...slots.keys()].flatMap((task) => {
        const { state, condition } = this.#lostState(name, task) ?? {};
        return state === undefined ? [] : { connector: name, task, state, condition, status: undefined };
      }),
    );
    return [...started, ...paused, ...lost];
  }

  /**
   * Returns true if this worker is the leader. If a rebalance is in progress, first waits up to
   * REBALANCE_WAIT_MS for it to complete.
   */
  async isLeader(): Promise<boolean> {
    if (!this.#group.running) await waitAtMost(this.clock, REBALANCE_WAIT_MS, this.#group.waitUntilStable());
    return this.#group.isLeader;
  }

  /**
   * Returns the stored status of a task. While Kafka is unreachable or rejects the worker, the status topic
   * cannot record that a task is stalled or has failed. Such a task of this worker reports its own status.
   */
  taskState(connector: string, task: number): StoredState | undefined {
    const local = this.#tasks.get({ connector, task });
    const current = this.connectors.get(connector);
    const stored = current && this.states.currentTask(current, task);
    if (local !== undefined && local.spec.revision !== current?.revision) return stored;
    // A collector can start before its worker has joined the group, and then cannot store its status.
    if (local?.spec.isCollector === true) return this.#liveState(local);
    // The stored status follows a recovery only at the next reconciliation.
    const hasRecovered = local?.state === 'RUNNING' && stored?.condition === 'stalled';
    if (hasRecovered || local?.condition === 'stalled' || local?.state === 'FAILED')
      return this.#liveState(local);
    return this.#lostState(connector, task) ?? stored;
  }

  /** Returns the status of a task that this worker had to stop because it lost contact with its group. */
  #lostState(connector: string, task: number): StoredState | undefined {
    const reason = this.#holdReason ?? this.#group.stallReason;
    if (reason === undefined || this.#tasks.get({ connector, task }) !== undefined) return undefined;
    const stored = this.states.task(connector, task);
    if (stored?.state !== 'RUNNING' || stored.worker_id !== this.options.worker) return undefined;
    const trace = `The worker cannot rejoin its group: ${reason}`;
    return { ...stored, state: 'UNASSIGNED', condition: 'stalled', trace };
  }

  /** Returns the id of a sink's consumer group. */
  sinkGroup(connector: StoredConnector): string {
    return findSinkGroup(connector, this.options.access);
  }

  /** Resolves when `connectors` has the changes that other workers have stored. */
  async refreshConfigs(): Promise<void> {
    await this.#loading?.then(() => this.#topics.configs.readToEnd());
  }

  /** Writes records to the config topic, and resolves when this worker has read them back. */
  async writeConfigs(...records: readonly TopicEntry[]): Promise<void> {
    if (this.#offsetBackup === undefined) await this.load();
    for (const record of records) await this.#topics.configs.write(record);
  }

  /** Like writeConfigs(), for the status topic. */
  async writeStates(...records: readonly TopicEntry[]): Promise<void> {
    for (const record of records) await this.#topics.states.write(record);
  }

  /** Like writeConfigs(), for the offsets topic. */
  async writeOffsets(...records: readonly TopicEntry[]): Promise<void> {
    for (const record of records) await this.#topics.offsets.write(record);
  }

  /** Resolves when a stopped source can no longer commit, and `offsets` has its last commit. */
  async fenceSource(connector: string): Promise<void> {
    await fenceSource(this.options.kafka, toTransactionalId(this.options.group, connector));
    await this.#topics.offsets.readToEnd();
  }

  /** Stops the tasks, reports them as UNASSIGNED, and leaves the group. Does not close the Kafka client. */
  close(): Promise<void> {
    return this.options.kafka.cluster.trackClose(this.#shutDown());
  }

  async #shutDown(): Promise<void> {
    const { cluster } = this.options.kafka;
    this.#closing = true;
    this.stalls.close();
    this.sinkWatcher.close();
    this.#timer?.cancel();
    if (this.#offsetBackup === undefined) return await this.#producer.close();
    const unassignedRecords = this.#tasks.all.map(({ spec }) => this.#stateRecord(spec, 'UNASSIGNED'));
    this.collectors.setState('none');
    const stopped = this.#tasks.close();
    await waitAtMost(this.clock, cluster.closeTimeout, stopped, () => this.#tasks.abandon());
    await stopped;
    const reported = this.writeStates(...unassignedRecords).catch(() => {});
    await Promise.all([waitAtMost(this.clock, cluster.closeTimeout, reported), this.#offsetBackup.close()]);
    await waitAtMost(this.clock, cluster.closeTimeout, this.#group.leave());
    const { configs, offsets, states } = this.#topics;
    await Promise.all([configs, offsets, states].map((topic) => topic.close()));
    await this.#producer.close();
  }

  async #openTopics(): Promise<void> {
    const { kafka, topics, replicationFactor } = this.options;
    const open = async (
      topic: string,
      partitions: number,
      onRecord: RecordHandler,
    ): Promise<CompactedTopic> => {
      const spec = { topic, partitions, replicationFactor };
      const compacted = await CompactedTopic.open(kafka, this.#producer, spec, onRecord);
      compacted.ended.catch(this.#fail);
      return compacted;
    };
    const [configs, offsets, states] = await Promise.all([
      open(topics.configs, 1, (key, value, isReplay) => {
        this.connectors.apply(key, value, isReplay);
        this.#scheduleReconcile();
      }),
      open(topics.offsets, OFFSETS_TOPIC.partitions, (key, value) => this.offsets.apply(key, value)),
      open(topics.states, STATE_PARTITIONS, (key, value) => this.states.apply(key, value)),
    ]);
    if (configs.partitions !== 1)
      throw new ConnectorFailure(
        `The topic ${configs.topic} has ${configs.partitions} partitions, but it must have exactly one ` +
          'so that all workers read changes in the same order. Configure another topic.',
      );
    this.#topics = { configs, offsets, states };
    await this.secrets.loadKey(this.connectors);
    await this.#migration.convert();
  }

  #createGroup(): WorkerGroup {
    const { kafka, group, worker, topics, sessionTimeout } = this.options;
    return new WorkerGroup({
      kafka,
      group,
      worker,
      sessionTimeout,
      configTopic: topics.configs,
      offsetsTopic: topics.offsets,
      loads: () => slotLoads(this.connectors, this.states),
      stopSources: () => this.#tasks.stop((task) => task.kind !== 'sink' && !task.spec.isCollector),
      onStable: () => this.#reconcile(),
      onDuplicateId: () =>
        this.options.logger.warn(
          { event: 'worker.duplicate_address' },
          'two workers advertise the same address, so one of them gets no tasks',
        ),
      onFailure: this.#fail,
    });
  }

  #createOffsetBackup(): void {
    this.#offsetBackup = new OffsetBackup({
      kafka: this.options.kafka,
      sinks: () => storedSinks(this.connectors.all, this.options),
      isResponsible: () => this.#group.isLeader,
      openStore: async () => ({
        get: ({ connector }) => this.states.sinkOffsets(connector),
        set: ({ connector }, copy) => this.writeStates([offsetsKey(connector), copy]),
        shared: {
          refresh: () => this.#topics.states.readToEnd(),
          resetId: ({ connector }) => this.states.resetId(connector),
          setResetId: ({ connector }, id) => this.writeStates([resetKey(connector), { id }]),
        },
      }),
      logger: this.options.logger,
    });
  }

  #watchSinks(): void {
    const described = JSON.stringify([this.#group.isLeader, storedSinks(this.connectors.all, this.options)]);
    if (described !== this.#watchedSinks) this.sinkWatcher.check();
    this.#watchedSinks = described;
  }

  #schedulePeriodicReconcile(): void {
    this.#timer = this.clock.setTimer(RECONCILE_INTERVAL_MS, () => {
      this.secrets.retry(this.connectors);
      if (this.#group.running && this.#group.isLeader) void this.#migration.store();
      this.#reconcile();
      this.stalls.check();
      this.#schedulePeriodicReconcile();
    });
  }

  /** Schedules `#reconcile` to run after the current batch of records has been applied. */
  #scheduleReconcile(): void {
    if (this.#reconcileScheduled) return;
    this.#reconcileScheduled = true;
    this.clock.defer(() => {
      this.#reconcileScheduled = false;
      this.#reconcile();
    });
  }

  /** Brings the running tasks and their stored status in line with the config topic. */
  #reconcile(): void {
    if (this.#closing || !this.#hasJoined) return;
    const placed = this.#placeTasks();
    const collectors = placed.filter(({ spec }) => spec.isCollector);
    const isStable = this.#group.running;
    // During a rebalance, the slots are unknown, so only the collectors follow their configs.
    const kept = isStable ? [] : this.#tasks.all.filter(({ spec }) => !spec.isCollector);
    const started = (isStable ? placed : collectors).filter(
      (task) => task.connector.targetState === 'STARTED',
    );
    this.#tasks.reconcile([...kept, ...started].map(({ spec }) => spec));
    this.collectors.setState(summarizeCollectors(collectors.map(({ spec }) => this.#tasks.get(spec))));
    if (!isStable) return;
    this.#watchSinks();
    for (const { connector, spec } of placed) {
      // The leader would delete the status of a collector task that it has not listed yet.
      if (spec.task >= connector.slots.length) continue;
      if (connector.targetState === 'STARTED') this.#reportTaskStatus(this.#tasks.get(spec)!);
      if (connector.targetState === 'PAUSED') this.#reportStatus(this.#stateRecord(spec, 'PAUSED'));
    }
    if (this.#group.isLeader) this.#performLeaderDuties();
  }

  #placeTasks(): readonly PlacedTask[] {
    return placeTasks(this.connectors.all, this.options, this.#group.slots);
  }

  #performLeaderDuties(): void {
    const leader: Leader = {
      worker: this.options.worker,
      assignment: this.#group.assignment,
      findDemand: (connector) => findTaskDemand(connector, this.options.plugins),
    };
    for (const record of missingConfigRecords(this.connectors, leader))
      void this.#write(this.#topics.configs, record);
    for (const record of missingStatusRecords(this.connectors, this.states, leader))
      this.#reportStatus(record);
  }

  #reportTaskStatus(task: WorkerTask): void {
    const { connector, task: number } = task.spec;
    this.#reportStatus([taskKey(connector, number), this.#liveState(task)]);
    const knownTopics = this.states.topics(connector);
    for (const topic of task.drainActiveTopics())
      if (!knownTopics.has(topic))
        this.#reportStatus(topicRecord(topic, connector, number, this.clock.now()));
  }

  #liveState({ spec, state, reason, condition, status, rejections }: WorkerTask): StoredState {
    const { worker } = this.options;
    return {
      state,
      trace: reason ?? null,
      worker_id: worker,
      generation: 0,
      revision: spec.revision,
      starting: state === 'RUNNING' ? status?.isStarting : undefined,
      condition,
      warning: status?.warning,
      rejections,
      erasures: status?.erasures,
      capture: status && state === 'RUNNING' ? captureReport(status) : undefined,
    };
  }

  #stateRecord({ connector, task, revision }: TaskSpec, state: State): TopicEntry {
    const value: StoredState = {
      state,
      trace: null,
      worker_id: this.options.worker,
      generation: 0,
      revision,
    };
    return [taskKey(connector, task), value];
  }

  #reportStatus(record: TopicEntry): void {
    if (!this.states.isStored(record)) void this.#write(this.#topics.states, record);
  }

  /**
   * Writes a record, unless a write for the same key is in flight. After a successful write, `#reconcile`
   * checks whether another write is needed.
   */
  async #write(topic: CompactedTopic, record: TopicEntry): Promise<void> {
    const name = `${topic.topic} ${record[0]}`;
    if (this.#keysBeingWritten.has(name)) return;
    this.#keysBeingWritten.add(name);
    try {
      await topic.write(record);
      this.#scheduleReconcile();
    } catch (error) {
      if (!this.#closing)
        this.options.logger.warn(
          { event: 'worker.write_failed', topic: topic.topic, reason: errorMessage(error) },
          'write to an internal topic failed, will retry',
        );
    } finally {
      this.#keysBeingWritten.delete(name);
    }
  }

  async #open({ connector, task, config }: TaskSpec, scope: TaskScope): Promise<RunningConnector> {
    const { kafka, sessionTimeout } = this.options;
    const planned = await this.plan(connector, { ...config, 'tasks.max': '1' });
    return openSupervisedConnector(planned, {
      kafka,
      producer: () => this.#producer,
      offsets: () => Promise.resolve(this.offsetsTopic),
      transactionalIdPrefix: this.options.group,
      internalTopics: Object.values(this.options.topics),
      scope,
      firstTask: task,
      sessionTimeout,
      offsetBackup: this.#offsetBackup,
      sinkWatcher: this.sinkWatcher,
      collectors: this.collectors,
      findLostOffsets: (sink) => this.#findLostOffsets(sink, scope.signal),
    }).catch((error: unknown) => {
      throw new Error(planned.maskValues(scope.failure ?? errorMessage(error)));
    });
  }

  /**
   * Returns the active topics of a sink in which its group has no offset, for example because an operator
   * deleted the group. A consumer cannot tell that from a new group.
   */
  async #findLostOffsets(
    { name, definition, common }: PlannedSink,
    signal: AbortSignal,
  ): Promise<ReadonlySet<string> | undefined> {
    const active = new Set(this.states.topics(name).keys());
    // Such a sink skips what its destination already has.
    const needsNoOffsets = definition.storesOffsets === true && common['auto.offset.reset'] === 'earliest';
    if (active.size === 0 || needsNoOffsets) return undefined;
    return this.options.kafka.admin.groups.committed(sinkGroupId(name, common['group.id']), { signal }).then(
      (committed) => active.difference(new Set(committed.map(({ topic }) => topic))),
      // The task's consumer needs the same request, and reports its failure.
      () => undefined,
    );
  }

  /**
   * Validates a connector's config, with the worker's default converters applied, and returns the plan from
   * which the connector can be opened.
   *
   * @throws ConfigError with every validation error
   */
  async plan(name: string, config: RawConfig): Promise<Awaited<ReturnType<typeof planConnectors>>[number]> {
    const { access, plugins, converters } = this.options;
    rejectEncrypted(name, config);
    const effectiveConfig = inheritConverters(config, converters, plugins);
    return (await planConnectors({ [name]: effectiveConfig }, { access, plugins }))[0]!;
  }
}
