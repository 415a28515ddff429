// Runs the connectors of a configuration in this process. Each sink is a consumer group, so other processes
// with the same configuration share the work.
//
//     validate all configs ──> open each connector (start sink tasks, start sources) ──> run until close()
//
// Invariants: no record is read until every config is valid.

import { connect, type ConnectOptions, type Kafka, type Producer } from '@moldau/client';
import type { ConnectorDefinition } from './connector.ts';
import { trustedAccess } from './connector-access.ts';
import { pluginPath } from './known-connectors.ts';
import { planConnectors, type PlannedSink, type PlannedSource } from './planned-connectors.ts';
import { type ConnectorStatus, openConnector, type RunningConnector } from './running-connector.ts';
import type { GivenSettings } from './settings/check-settings.ts';
import { KeptOffsets } from './source/source-offsets.ts';
import { CompactedTopic, OFFSETS_TOPIC } from './worker/compacted-topic.ts';

/** A log message from a connector or from the worker. */
export interface ConnectorNews {
  readonly level: 'info' | 'warn' | 'error';
  readonly connector: string;
  readonly message: string;
}

export interface RunOptions {
  /** The config of each connector, by connector name. The keys are those of Kafka Connect. */
  readonly connectors: Readonly<Record<string, GivenSettings>>;
  /** Connection options, or an existing client. An existing client is not closed. */
  readonly kafka: ConnectOptions | Kafka;
  /** Custom connectors. Select one by setting `connector.class` to its name. */
  readonly own?: readonly ConnectorDefinition[];
  /** The base directory for paths in the configs. Default: the current working directory. */
  readonly folder?: string;
  /** The variables for `${env:NAME}` placeholders. Default: `process.env`. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
  readonly tell?: (news: ConnectorNews) => void;
}

/**
 * Validates all configs without connecting to anything.
 *
 * @throws ConfigError with every validation error
 */
export async function checkConnectors(options: Omit<RunOptions, 'kafka'>): Promise<void> {
  for (const { name, passedOver } of await plan(options))
    for (const message of passedOver) options.tell?.({ level: 'warn', connector: name, message });
}

function plan(options: Omit<RunOptions, 'kafka'>): ReturnType<typeof planConnectors> {
  const { folder = process.cwd(), environment = process.env, own = [] } = options;
  const plugins = Object.values(options.connectors).flatMap(
    (config) => pluginPath(config['connector.class'], folder) ?? [],
  );
  return planConnectors(options.connectors, { folder, access: trustedAccess(environment, plugins), own });
}

/**
 * Starts the connectors in this process.
 *
 * @throws ConfigError before anything is connected, or the error that a connector throws when it is opened
 */
export async function runConnectors(options: RunOptions): Promise<RunningConnectors> {
  const planned = await plan(options);
  const ownClient = !('cluster' in options.kafka);
  const kafka = 'cluster' in options.kafka ? options.kafka : connect(options.kafka);
  const running = new RunningConnectors(kafka, ownClient, options.tell ?? (() => {}));
  try {
    for (const each of planned) await running.open(each);
  } catch (error) {
    await running.close();
    throw error;
  }
  return running;
}

export class RunningConnectors {
  readonly #kafka: Kafka;
  readonly #ownClient: boolean;
  readonly #tell: (news: ConnectorNews) => void;
  readonly #running: RunningConnector[] = [];
  #producer: Producer | undefined;
  #offsets: Promise<[KeptOffsets, CompactedTopic]> | undefined;

  /** Use `runConnectors` instead of calling this directly. */
  constructor(kafka: Kafka, ownClient: boolean, tell: (news: ConnectorNews) => void) {
    this.#kafka = kafka;
    this.#ownClient = ownClient;
    this.#tell = tell;
  }

  get status(): readonly ConnectorStatus[] {
    return this.#running.map((each) => each.status());
  }

  /** Resolves when all connectors have stopped. */
  async ended(): Promise<void> {
    await Promise.all(this.#running.map((each) => each.ended));
  }

  /** Flushes buffered records, within a time limit, then commits offsets and stops the connectors. */
  async close(): Promise<void> {
    await Promise.all(this.#running.map((each) => each.close()));
    const [, offsets] = (await this.#offsets?.catch(() => undefined)) ?? [];
    await offsets?.close();
    if (this.#ownClient) await this.#kafka.close();
    else await this.#producer?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal */
  async open(planned: PlannedSink | PlannedSource): Promise<void> {
    const connector = planned.name;
    this.#running.push(
      await openConnector(planned, {
        kafka: this.#kafka,
        producer: () => this.#sender,
        offsets: async () => {
          const [kept, topic] = await (this.#offsets ??= this.#openOffsets());
          return kept.forConnector(connector, (record) => topic.write(record));
        },
        tell: (level, message) => this.#tell({ level, connector, message }),
      }),
    );
  }

  get #sender(): Producer {
    return (this.#producer ??= this.#kafka.producer());
  }

  async #openOffsets(): Promise<[KeptOffsets, CompactedTopic]> {
    const kept = new KeptOffsets();
    const topic = await CompactedTopic.open(this.#kafka, this.#sender, OFFSETS_TOPIC, (key, value) =>
      kept.take(key, value),
    );
    return [kept, topic];
  }
}
