// Runs the connectors of a configuration in this process. Each sink is a consumer group, so other processes
// with the same configuration share the work.
//
//     validate all configs ──> open each connector (start sink tasks, start sources) ──> run until close()
//
// Invariant: no record is read until every config is valid.

import {
  connect,
  type ConnectOptions,
  type Kafka,
  type Logger,
  type Producer,
  type Status,
} from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster';
import { createWarningLogger, withFields } from '@moldau/client/logger';
import { BaseService, checkLogger, mostSevereStatus } from '@moldau/client/service';
import { checkOptions, MoldauError, type OptionRules } from '@moldau/primitives';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { type ConnectorDefinition, ConnectorFailure } from '../api/connector.ts';
import { trustedAccess } from '../plan/connector-access.ts';
import { pluginPath } from '../plan/connector-registry.ts';
import { planConnectors, type PlannedSink, type PlannedSource } from '../plan/connector-plan.ts';
import {
  type ConnectorStatus,
  logConfigWarnings,
  type RunningConnector,
} from '../lifecycle/running-connector.ts';
import { openSupervisedConnector } from '../lifecycle/supervised-connector.ts';
import type { RawConfig } from '../config/parse-config.ts';
import { consumesTopic, sinkGroupId } from '../sink/sink-config.ts';
import { releaseSource, verifySource } from '../lifecycle/source-calls.ts';
import { CollectorListener, type CollectorOptions } from '../source/collector-listener.ts';
import { type OffsetsTopic, SourceOffsetStore } from '../source/source-offsets.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import { CompactedTopic, OFFSETS_TOPIC } from '../runtime/compacted-topic.ts';
import { OffsetBackup } from '../lifecycle/offset-backup.ts';
import type { WatchedSink } from '../lifecycle/sink-survey.ts';
import { SinkWatcher } from '../lifecycle/sink-watcher.ts';

/** The connector name under which the offsets topic has the copies of the sinks' offsets. */
const OFFSET_BACKUP_NAME = 'moldau.sink-offsets';

/** `connect()` checks `kafka`. The functions that do not connect ignore it, so that one object serves all. */
const RULES: OptionRules<ConnectorsOptions> = {
  connectors: true,
  kafka: 'opaque',
  collector: { host: true, port: true },
  collectorTrustedProxies: true,
  plugins: 'opaque',
  directory: true,
  environment: true,
  logger: 'opaque',
  signal: true,
};

export interface ConnectorsOptions extends CollectorOptions {
  /** The config of each connector, by connector name. The keys are those of Kafka Connect. */
  readonly connectors: Readonly<Record<string, RawConfig>>;
  /**
   * Connection options, or an existing client. The caller remains responsible for closing an existing client.
   */
  readonly kafka: ConnectOptions | Kafka;
  /** Custom connectors. Select one by setting `connector.class` to its name. */
  readonly plugins?: readonly ConnectorDefinition[];
  /** The base directory for paths in the configs. Default: the current working directory. */
  readonly directory?: string;
  /** The variables for `${env:NAME}` placeholders. Default: `process.env`. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** Receives the log events, which have the field `connector`. Default: the client's logger. */
  readonly logger?: Logger;
  /** Closes the connectors when it is aborted. */
  readonly signal?: AbortSignal;
}

/** The state is that of the connector with the most severe one. */
export type ConnectorsStatus = Status & { readonly connectors: readonly ConnectorStatus[] };

/**
 * Starts the connectors in this process. If a connector throws while it is being opened, closes the other
 * connectors and rethrows that error.
 *
 * @throws ConfigError if a config is invalid. No connection has been opened at that point.
 */
export async function startConnectors(options: ConnectorsOptions): Promise<RunningConnectors> {
  checkOptions('startConnectors()', options, RULES);
  const planned = await validateAndPlan(options);
  const { kafka, ownsClient, logger } = resolveClient(options);
  const offsetsReader = planned.find(
    (item) => item.kind === 'sink' && consumesTopic(item.common, OFFSETS_TOPIC.topic),
  );
  const running = new RunningConnectors(kafka, ownsClient, logger, options, offsetsReader?.name);
  try {
    for (const item of planned) await running.open(item);
  } catch (error) {
    await running.close();
    throw error;
  }
  running.watch(options.signal);
  return running;
}

/**
 * A connector that fails does not stop the others. `stopped` rejects when none is left and one has failed.
 * The offsets of the failed sinks are then still renewed, until `close()` is called.
 */
export class RunningConnectors extends BaseService {
  readonly #kafka: Kafka;
  readonly #ownsClient: boolean;
  readonly #logger: Logger;
  readonly #failed = Promise.withResolvers<never>();
  readonly #stopped = Promise.race([super.stopped, this.#failed.promise]);
  readonly #running: RunningConnector[] = [];
  readonly #scopes: TaskScope[] = [];
  readonly #sinks: WatchedSink[] = [];
  readonly #sinkWatcher: SinkWatcher;
  readonly #offsetBackup: OffsetBackup;
  readonly #collectors: CollectorListener;
  #producer: Producer | undefined;
  #offsetsProducer: Producer | undefined;
  readonly #offsets = new SourceOffsetStore();
  #offsetsTopic: Promise<CompactedTopic> | undefined;

  /**
   * Use `startConnectors` instead of calling this directly.
   *
   * @param offsetsReader the name of a sink that consumes the offsets topic, if there is one
   */
  constructor(
    kafka: Kafka,
    ownsClient: boolean,
    logger: Logger,
    options: CollectorOptions,
    offsetsReader?: string,
  ) {
    super();
    this.#kafka = kafka;
    this.#ownsClient = ownsClient;
    this.#logger = logger;
    this.#collectors = new CollectorListener(options, kafka.cluster.clock);
    this.#collectors.setState('starting');
    this.#sinkWatcher = new SinkWatcher({
      kafka,
      owner: '',
      sinks: () => this.#sinks,
      isResponsible: () => true,
      logger,
    });
    this.#offsetBackup = new OffsetBackup({
      kafka,
      sinks: () => this.#sinks,
      isResponsible: () => true,
      openStore: async () => {
        if (offsetsReader !== undefined)
          throw new ConnectorFailure(
            `The sink ${offsetsReader} would deliver the copies, because it consumes the topic ` +
              `${OFFSETS_TOPIC.topic}. Exclude that topic from "topics" or "topics.regex".`,
          );
        const { topic, store } = await this.#openOffsets();
        await topic.readToEnd();
        const stored = store.forConnector(OFFSET_BACKUP_NAME, (record) => topic.write(record));
        return {
          get: ({ group }) => stored.get({ group }),
          set: ({ group }, copy) => stored.set({ group }, copy),
        };
      },
      logger,
    });
  }

  override get status(): ConnectorsStatus {
    const connectors = this.#running.map((item) => item.status());
    const hasFailed = connectors.some(({ state }) => state === 'failed');
    return { ...(hasFailed ? this.currentStatus() : super.status), connectors };
  }

  override get stopped(): Promise<void> {
    return this.#stopped;
  }

  protected currentStatus(): Status {
    return mostSevereStatus(
      this.#running.map((item) => {
        const status = item.status();
        return status.reason === undefined
          ? status
          : { state: status.state, reason: `${status.name}: ${status.reason}` };
      }),
    );
  }

  /** Flushes buffered records, within a time limit, then commits offsets and stops the connectors. */
  protected release(): Promise<void> {
    return this.#kafka.cluster.trackClose(this.#shutDown());
  }

  async #shutDown(): Promise<void> {
    const { clock, closeTimeout } = this.#kafka.cluster;
    this.#collectors.setState('none');
    const closed = Promise.all(this.#running.map((item) => item.close()));
    await waitAtMost(clock, closeTimeout, closed, () => this.#scopes.forEach((scope) => scope.abandon()));
    await closed;
    this.#sinkWatcher.close();
    await this.#offsetBackup.close();
    // The topic is still being opened if Kafka is unavailable, which must not delay the shutdown.
    this.#offsetsTopic?.then((topic) => topic.close()).catch(() => {});
    // The sources and the backup have already waited for their writes.
    await this.#offsetsProducer?.close({ timeout: 0 }).catch(() => {});
    if (this.#ownsClient) await this.#kafka.close();
    else await this.#producer?.close();
  }

  /**
   * Called once all connectors are open.
   *
   * @internal
   */
  watch(signal: AbortSignal | undefined): void {
    if (this.#collectors.state === 'starting') this.#collectors.setState('running');
    this.closeWith(this.#kafka.cluster.closed);
    this.closeWith(signal);
    if (this.#running.length === 0) return;
    void Promise.all(this.#running.map(({ ended }) => ended)).then(() => this.#onAllEnded());
  }

  #onAllEnded(): void {
    if (this.closing.aborted) return;
    this.#collectors.setState('none');
    const { state, reason } = this.currentStatus();
    if (state === 'failed') this.#failed.reject(new ConnectorFailure(reason));
    else this.close().catch(() => {});
  }

  /** @internal */
  async open(planned: PlannedSink | PlannedSource): Promise<void> {
    const connector = planned.name;
    if (planned.kind === 'sink') {
      const { common: config } = planned;
      const group = sinkGroupId(connector, config['group.id']);
      this.#sinks.push({ connector, group, config, startsAtEnd: config['auto.offset.reset'] === 'latest' });
      this.#sinkWatcher.check();
    }
    const scope = new TaskScope(this.#kafka.cluster.clock, withFields(this.#logger, { connector }));
    this.#scopes.push(scope);
    if (planned.kind === 'source' && planned.definition.collectorPath !== undefined)
      scope.signal.addEventListener('abort', () => {
        if (this.#collectors.state !== 'none') this.#collectors.setState('interrupted');
      });
    this.#running.push(
      await openSupervisedConnector(planned, {
        kafka: this.#kafka,
        producer: () => this.#sharedProducer,
        offsets: () => this.#openOffsets(),
        transactionalIdPrefix: 'connect',
        internalTopics: ['connect-configs', 'connect-offsets', 'connect-status'],
        offsetBackup: this.#offsetBackup,
        sinkWatcher: this.#sinkWatcher,
        collectors: this.#collectors,
        scope,
      }),
    );
  }

  /** @internal */
  async releaseSource(planned: PlannedSource): Promise<void> {
    await releaseSource(planned, this.#kafka, await this.#openOffsets(), this.#logger);
  }

  get #sharedProducer(): Producer {
    return (this.#producer ??= this.#kafka.producer());
  }

  async #openOffsets(): Promise<OffsetsTopic> {
    this.#offsetsTopic ??= CompactedTopic.open(
      this.#kafka,
      // A broker would recreate a deleted topic without compaction, and no worker could start with it.
      (this.#offsetsProducer ??= this.#kafka.producer({ autoCreateTopics: false })),
      OFFSETS_TOPIC,
      (key, value) => this.#offsets.apply(key, value),
    ).catch((error: unknown) => {
      this.#offsetsTopic = undefined;
      throw error;
    });
    return { topic: await this.#offsetsTopic, store: this.#offsets };
  }
}

/**
 * Validates all configs without connecting to anything.
 *
 * @throws ConfigError with every validation error
 */
export async function checkConnectors(options: Omit<ConnectorsOptions, 'kafka'>): Promise<void> {
  checkOptions('checkConnectors()', options, RULES);
  const logger = resolveLogger(options);
  for (const { name, warnings } of await validateAndPlan(options))
    logConfigWarnings(warnings, withFields(logger, { connector: name }));
}

/**
 * Checks the external systems of the sources, without changing them or connecting to Kafka. Returns one
 * message for each problem, such as a missing grant. The log event `source.planned` says what a source would
 * publish.
 *
 * @throws ConfigError with every validation error
 */
export async function verifySources(options: Omit<ConnectorsOptions, 'kafka'>): Promise<readonly string[]> {
  checkOptions('verifySources()', options, RULES);
  const runtime = { clock: new NodeClock(), random: new NodeRandom() };
  const logger = resolveLogger(options);
  const problems: string[] = [];
  for (const planned of await validateAndPlan(options)) {
    if (planned.kind !== 'source') continue;
    const verdict = await verifySource(planned, runtime, logger);
    problems.push(...verdict.problems);
    for (const subject of verdict.plan)
      logger.info({ event: 'source.planned', connector: planned.name, subject }, 'the source would publish');
  }
  return problems;
}

/**
 * Deletes what the sources keep in their external systems, such as replication slots, and then their offsets.
 * The sources must not be running. They copy their data again if they are started later.
 *
 * @throws ConfigError, ConnectorFailure, RetriableError or KafkaError
 */
export async function releaseSources(options: ConnectorsOptions): Promise<void> {
  checkOptions('releaseSources()', options, RULES);
  const planned = await validateAndPlan(options);
  await using running = await startConnectors({ ...options, connectors: {} });
  for (const item of planned) if (item.kind === 'source') await running.releaseSource(item);
}

/**
 * Returns the application's client, or else a new one, which holds nothing until its first request.
 *
 * @internal
 */
export function resolveClient(options: Pick<ConnectorsOptions, 'kafka' | 'logger'>): {
  readonly kafka: Kafka;
  readonly ownsClient: boolean;
  readonly logger: Logger;
} {
  if (typeof options?.kafka !== 'object' || options.kafka === null)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      'The option `kafka` must be a client, or the options of connect().',
    );
  const logger = resolveLogger(options);
  if ('cluster' in options.kafka) return { kafka: options.kafka, ownsClient: false, logger };
  const kafka = connect({ ...options.kafka, logger: options.kafka.logger ?? logger });
  return { kafka, ownsClient: true, logger };
}

/** Returns the `logger` option, or else the client's logger. */
function resolveLogger({ kafka, logger }: Partial<Pick<ConnectorsOptions, 'kafka' | 'logger'>>): Logger {
  checkLogger(logger);
  const ofClient = kafka !== undefined && 'cluster' in kafka ? kafka.cluster.logger : kafka?.logger;
  return logger ?? ofClient ?? createWarningLogger(new NodeClock());
}

function validateAndPlan(options: Omit<ConnectorsOptions, 'kafka'>): ReturnType<typeof planConnectors> {
  if (typeof options?.connectors !== 'object' || options.connectors === null)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      'The option `connectors` must be an object of configs by name.',
    );
  const { directory = process.cwd(), environment = process.env, plugins = [] } = options;
  const pluginPaths = Object.values(options.connectors).flatMap(
    (config) => pluginPath(config['connector.class'], directory) ?? [],
  );
  return planConnectors(options.connectors, {
    directory,
    access: trustedAccess(environment, pluginPaths),
    plugins,
  });
}
