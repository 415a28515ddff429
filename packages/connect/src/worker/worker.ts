// One worker of a Connect cluster, as in Kafka Connect's distributed mode. Workers share state through three
// compacted topics. Their only direct traffic is forwarded REST requests.
//
//     REST ──> leader ──write──> connect-configs ──> every worker starts and stops the tasks in its slots
//                                                                     │
//     REST <── any worker <── connect-status <──── task status ───────┘
//
// Invariants: `#reconcile` repeatedly compares the topics with what is running, and acts only on the
// difference. No behaviour depends on receiving one particular message.

import type { Kafka, Producer } from '@moldau/client';
import type { Timer } from '@moldau/runtime';
import type { ConnectorDefinition } from '../connector.ts';
import type { ConnectorAccess } from '../connector-access.ts';
import { shownConfig } from '../shown-config.ts';
import { changedDestination } from '../settings/stored-secrets.ts';
import { knownConnector } from '../known-connectors.ts';
import { planConnectors, settingsOf } from '../planned-connectors.ts';
import { openConnector, type RunningConnector, type Tell } from '../running-connector.ts';
import { messageOf, pauseFor } from '../sink/patience.ts';
import { type GivenSettings, HIDDEN } from '../settings/check-settings.ts';
import { KeptOffsets } from '../source/source-offsets.ts';
import { CompactedTopic, OFFSETS_TOPIC, type TakeRecord, type TopicEntry } from './compacted-topic.ts';
import { type Leader, missingConfigs, missingStates, slotLoads } from './leader-duties.ts';
import { type StoredConnector, StoredConnectors } from './stored-connectors.ts';
import { type State, type StoredState, StoredStates, taskKey, topicRecord } from './stored-states.ts';
import { WorkerGroup } from './worker-group.ts';
import { type WantedTask, type WorkerTask, WorkerTasks } from './worker-tasks.ts';

export interface WorkerOptions {
  readonly kafka: Kafka;
  /** The host:port at which other workers reach this worker's REST API. It is also the worker id. */
  readonly worker: string;
  /** Workers with the same group id share their connectors. */
  readonly group: string;
  readonly topics: { readonly configs: string; readonly offsets: string; readonly states: string };
  /** The replication factor for creating the three topics. Default: the broker's default. */
  readonly replicationFactor?: number | undefined;
  /** How long a worker may miss heartbeats before its tasks are reassigned, in ms. */
  readonly sessionTimeout: number;
  readonly own: readonly ConnectorDefinition[];
  /**
   * Default converters for connectors that configure none: `key.converter`, `value.converter` and their
   * sub-keys.
   */
  readonly converters: GivenSettings;
  readonly access: ConnectorAccess;
  /** `connector` is empty for messages about the worker itself. */
  readonly tell: (connector: string, ...news: Parameters<Tell>) => void;
  readonly logLevel: (logger: string, level: string) => void;
}

/** Kafka Connect's default. */
const STATE_PARTITIONS = 5;
const SETTLE_MS = 1000;
/** How long a request waits for a rebalance to complete. */
const REBALANCE_MS = 30_000;
/** The upper limit of `tasks.max`. */
const MOST_TASKS = 100;

export class ConnectWorker {
  readonly options: WorkerOptions;
  readonly connectors: StoredConnectors;
  readonly states = new StoredStates();
  /** The offsets of source connectors. */
  readonly offsets = new KeptOffsets();
  /** Rejects when the worker fails permanently. */
  readonly ended: Promise<never>;
  readonly #end: (error: Error) => void;
  readonly #producer: Producer;
  readonly #tasks: WorkerTasks;
  readonly #writing = new Set<string>();
  #topics!: {
    readonly configs: CompactedTopic;
    readonly offsets: CompactedTopic;
    readonly states: CompactedTopic;
  };
  #group!: WorkerGroup;
  #timer: Timer | undefined;
  #closing = false;
  /** True if a call of `#reconcile` is scheduled. */
  #soon = false;

  private constructor(options: WorkerOptions) {
    this.options = options;
    this.#producer = options.kafka.producer();
    const { promise, reject } = Promise.withResolvers<never>();
    promise.catch(() => {});
    this.ended = promise;
    this.#end = reject;
    this.#tasks = new WorkerTasks({
      open: (wanted) => this.#open(wanted),
      changed: () => this.#settle(),
    });
    this.connectors = new StoredConnectors({
      restart: (request) => this.#tasks.restart(request),
      logLevel: options.logLevel,
    });
  }

  /**
   * Starts a worker. Resolves when it has read all connectors and joined the group.
   *
   * @throws KafkaError, or an Error if an internal topic is misconfigured
   */
  static async open(options: WorkerOptions): Promise<ConnectWorker> {
    const worker = new ConnectWorker(options);
    await worker.#openTopics();
    worker.#join();
    await Promise.race([worker.#group.rest(), worker.ended]);
    return worker;
  }

  get clock(): Kafka['cluster']['clock'] {
    return this.options.kafka.cluster.clock;
  }

  /** Returns true if this worker is the leader. Waits a limited time for a rebalance in progress. */
  async leads(): Promise<boolean> {
    if (!this.#group.running) await this.#atMost(REBALANCE_MS, this.#group.rest());
    return this.#group.leads;
  }

  /** Writes records to the config topic, and resolves when this worker has read them back. */
  async writeConfigs(...records: readonly TopicEntry[]): Promise<void> {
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

  /** Stops the tasks, reports them as UNASSIGNED, and leaves the group. Does not close the Kafka client. */
  async close(): Promise<void> {
    this.#closing = true;
    this.#timer?.cancel();
    const stopped = this.#tasks.all.map(({ wanted }) => this.#stateRecord(wanted, 'UNASSIGNED', null));
    await this.#tasks.close();
    await this.#atMost(
      this.options.kafka.cluster.closeTimeout,
      this.writeStates(...stopped).catch(() => {}),
    );
    await this.#group.leave();
    const { configs, offsets, states } = this.#topics;
    await Promise.all([configs, offsets, states].map((topic) => topic.close()));
    await this.#producer.close();
  }

  async #atMost(ms: number, work: Promise<unknown>): Promise<void> {
    const done = new AbortController();
    await Promise.race([work, pauseFor(this.clock, ms, done.signal)]);
    done.abort();
  }

  async #openTopics(): Promise<void> {
    const { kafka, topics, replicationFactor } = this.options;
    const open = async (topic: string, partitions: number, take: TakeRecord): Promise<CompactedTopic> => {
      const plan = { topic, partitions, replicationFactor };
      const opened = await CompactedTopic.open(kafka, this.#producer, plan, take);
      opened.ended.catch(this.#end);
      return opened;
    };
    const [configs, offsets, states] = await Promise.all([
      open(topics.configs, 1, (key, value, old) => {
        this.connectors.take(key, value, old);
        this.#settleSoon();
      }),
      open(topics.offsets, OFFSETS_TOPIC.partitions, (key, value) => this.offsets.take(key, value)),
      open(topics.states, STATE_PARTITIONS, (key, value) => this.states.take(key, value)),
    ]);
    if (configs.partitions !== 1)
      throw new Error(
        `The topic ${configs.topic} has ${configs.partitions} partitions, but it must have exactly one ` + 'so that all workers read changes in the same order. Configure another topic.',
      );
    this.#topics = { configs, offsets, states };
  }

  #join(): void {
    const { kafka, group, worker, topics, sessionTimeout, tell } = this.options;
    this.#group = new WorkerGroup({
      kafka,
      group,
      worker,
      sessionTimeout,
      configs: topics.configs,
      offsets: topics.offsets,
      loads: () => slotLoads(this.connectors, this.states),
      stopSources: () => this.#tasks.stop((task) => task.kind !== 'sink'),
      settled: () => this.#settle(),
      twice: () =>
        tell(
          '',
          'warn',
          'two workers advertise the same address, so one of them gets no tasks',
        ),
      failed: this.#end,
    });
    this.#group.join();
    this.#settleLater();
  }

  #settleLater(): void {
    this.#timer = this.clock.setTimer(SETTLE_MS, () => {
      this.#settle();
      this.#settleLater();
    });
  }

  /** Schedules `#reconcile` to run after the current batch of records has been applied. */
  #settleSoon(): void {
    if (this.#soon) return;
    this.#soon = true;
    this.clock.defer(() => {
      this.#soon = false;
      this.#settle();
    });
  }

  /** Brings the running tasks and their stored status in line with the config topic. */
  #settle(): void {
    if (this.#closing || !this.#group?.running) return;
    const mine = this.connectors.all.flatMap((connector) =>
      [...connector.slots.entries()].flatMap(([task, slot]) =>
        this.#group.slots.has(slot)
          ? [{ connector, wanted: { connector: connector.name, task, config: connector.config } }]
          : [],
      ),
    );
    this.#tasks.want(
      mine.flatMap(({ connector, wanted }) => (connector.target === 'STARTED' ? [wanted] : [])),
    );
    for (const task of this.#tasks.all) this.#tellTask(task);
    for (const { connector, wanted } of mine)
      if (connector.target === 'PAUSED') this.#tellState(this.#stateRecord(wanted, 'PAUSED', null));
    if (this.#group.leads) this.#lead();
  }

  #lead(): void {
    const { worker } = this.options;
    const leader: Leader = {
      worker,
      shares: this.#group.shares,
      tasksOf: (connector) => this.#tasksOf(connector),
    };
    for (const record of missingConfigs(this.connectors, leader))
      void this.#write(this.#topics.configs, record);
    for (const record of missingStates(this.connectors, this.states, leader)) this.#tellState(record);
  }

  #tellTask(task: WorkerTask): void {
    const { connector, task: number } = task.wanted;
    this.#tellState(this.#stateRecord(task.wanted, task.state, task.trouble ?? null));
    const known = this.states.topics(connector);
    for (const topic of task.takeTopics())
      if (!known.has(topic)) this.#tellState(topicRecord(topic, connector, number, this.clock.now()));
  }

  #stateRecord({ connector, task }: WantedTask, state: State, trace: string | null): TopicEntry {
    const value: StoredState = { state, trace, worker_id: this.options.worker, generation: 0 };
    return [taskKey(connector, task), value];
  }

  #tellState(record: TopicEntry): void {
    if (!this.states.has(record)) void this.#write(this.#topics.states, record);
  }

  /** Allows one write per key at a time. After a write, `#reconcile` checks whether another is needed. */
  async #write(topic: CompactedTopic, record: TopicEntry): Promise<void> {
    const name = `${topic.topic} ${record[0]}`;
    if (this.#writing.has(name)) return;
    this.#writing.add(name);
    try {
      await topic.write(record);
      this.#settleSoon();
    } catch (error) {
      if (!this.#closing)
        this.options.tell(
          '',
          'warn',
          `write to ${topic.topic} failed, will retry: ${messageOf(error)}`,
        );
    } finally {
      this.#writing.delete(name);
    }
  }

  /** Returns the number of tasks that a connector needs, or an error message if it cannot run. */
  #tasksOf({ config }: StoredConnector): number | string {
    const found = knownConnector(config['connector.class'], this.options.own);
    if (typeof found === 'string') return found;
    const most = Number(config['tasks.max'] ?? 1);
    return found.kind === 'source' || !(most >= 1) ? 1 : Math.min(most, MOST_TASKS);
  }

  async #open({ connector, task, config }: WantedTask): Promise<RunningConnector> {
    const { kafka, tell, sessionTimeout } = this.options;
    const planned = await this.plan(connector, { ...config, 'tasks.max': '1' });
    return openConnector(planned, {
      kafka,
      producer: () => this.#producer,
      offsets: async () => {
        // Read the offsets that the previous owner of the task stored.
        await this.#topics.offsets.caughtUp();
        return this.offsets.forConnector(connector, (record) => this.writeOffsets(record));
      },
      tell: (level, message) => tell(connector, level, message),
      firstTask: task,
      sessionTimeout,
    });
  }

  /**
   * Validates a connector's config, with the worker's default converters applied.
   *
   * @throws ConfigError with every validation error
   */
  async plan(
    name: string,
    config: GivenSettings,
  ): Promise<Awaited<ReturnType<typeof planConnectors>>[number]> {
    const { access, own, converters } = this.options;
    const found = knownConnector(config['connector.class'], own);
    const known = typeof found === 'string' ? {} : settingsOf(found);
    const inherited = Object.entries(converters).filter(([setting]) => {
      const converter = /^(?:key|value)\.converter/.exec(setting)?.[0] ?? setting;
      return converter in known && !(converter in config);
    });
    const defaults = Object.fromEntries(inherited);
    const shown = shownConfig(defaults, own);
    // A connector that names another schema registry does not inherit the worker's credentials.
    const whole = {
      ...Object.fromEntries(
        inherited.filter(
          ([setting]) =>
            shown[setting] !== HIDDEN ||
            changedDestination(setting, defaults, { ...defaults, ...config }) === undefined,
        ),
      ),
      ...config,
    };
    const [planned] = await planConnectors({ [name]: whole }, { access, own });
    return planned!;
  }
}
