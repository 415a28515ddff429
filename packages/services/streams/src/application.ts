// The application object: its lifecycle and its status.
//
//   idle --start()--> running --close(), or the client closes--> closed
//                        +----------------- an error ----------> failed
//
// Invariant: an error that stops the application is reported exactly once: by `start()` if that has not
// resolved yet, and otherwise by `stopped`.

import { join } from 'node:path';
import type { Kafka, Status } from '@moldau/client';
import { withFields } from '@moldau/client/logger';
import { failedStatus } from '@moldau/client/service';
import type { KafkaClient, StreamsApplication, StreamsOptions, StreamsStatus } from './api/application.ts';
import { checkInteger, checkOptions, invalidArgument } from './arguments.ts';
import { type Config, resolveConfig } from './config.ts';
import { Builder } from './dsl/builder.ts';
import { Graph } from './dsl/graph.ts';
import { ChosenTopics } from './runtime/chosen-topics.ts';
import { Instance } from './runtime/instance.ts';
import { LocalReader } from './runtime/local-reader.ts';
import { parseQuery } from './runtime/remote-queries.ts';
import { LocalState } from './state/local-state.ts';
import { StateDatabase } from './state/state-database.ts';
import { StreamsError } from './streams-error.ts';
import { createCounters } from './task/counters.ts';

export class Application extends Builder implements StreamsApplication {
  readonly id: string;
  readonly #kafka: Kafka;
  readonly #config: Config;
  readonly #graph: Graph;
  readonly #reader: LocalReader;
  readonly #openDatabase: (directory: string) => StateDatabase;
  readonly #counters = createCounters();
  readonly #stopped = Promise.withResolvers<void>();
  /** The result of `start()`. Undefined while the application is idle. */
  #started: Promise<void> | undefined;
  /** The final status: `closed` or `failed`. */
  #ended: Status | undefined;
  /** Resolves when the instance has released everything. Never rejects. */
  #running: Promise<unknown> = Promise.resolve();

  /** @param openDatabase the simulation replaces it, to keep a killed process's state in memory */
  constructor(
    kafka: KafkaClient,
    options: StreamsOptions,
    openDatabase = (path: string) => StateDatabase.open(path),
  ) {
    if (typeof kafka?.consumer !== 'function')
      throw invalidArgument(
        'the first argument of streams() must be the result of connect() in @moldau/client.',
      );
    const config = resolveConfig(options);
    const reader = new LocalReader();
    const chosen = new ChosenTopics();
    const graph = new Graph(config.id, reader, (topic) => chosen.require(reader.instance!.env, topic));
    super(graph);
    this.id = config.id;
    this.#kafka = kafka as Kafka;
    this.#config = config;
    this.#graph = graph;
    this.#reader = reader;
    this.#openDatabase = openDatabase;
    if (config.signal?.aborted === true) this.#onAbort();
    config.signal?.addEventListener('abort', this.#onAbort);
  }

  get stopped(): Promise<void> {
    return this.#stopped.promise;
  }

  get status(): StreamsStatus {
    const { instance } = this.#reader;
    const counters = { ...this.#counters };
    if (instance === undefined)
      return { ...(this.#ended ?? { state: 'idle' }), tasks: [], counters, cacheBytes: 0 };
    return { ...instance.status, counters, cacheBytes: instance.env.state.bytes };
  }

  handleQuery(query: string): string {
    return JSON.stringify(this.#reader.respond(parseQuery(query)));
  }

  start(): Promise<void> {
    return (this.#started ??= this.#start());
  }

  async close(options: { readonly leave?: boolean; readonly timeout?: number } = {}): Promise<void> {
    checkOptions('close()', options, { leave: 'boolean', timeout: 'duration' });
    if (options.timeout !== undefined) checkInteger('timeout', options.timeout, 0);
    const { instance } = this.#reader;
    if (instance === undefined) this.#end(undefined);
    else instance.close(options);
    await this.#running;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  readonly #onAbort = (): void => void this.close();

  async #start(): Promise<void> {
    const closedError = (): Error =>
      new StreamsError('INVALID_STATE', 'the application was closed before it had started.');
    if (this.#ended !== undefined) throw closedError();
    const ready = Promise.withResolvers<void>();
    let hasStarted = false;
    const run = async (): Promise<void> => {
      const instance = this.#createInstance();
      this.#reader.instance = instance;
      instance.onTurn = () => {
        if (instance.tasks?.isRunning !== true || instance.globals?.isReady !== true) return;
        hasStarted = true;
        instance.onTurn = () => {};
        ready.resolve();
      };
      await instance.run();
    };
    this.#running = run().then(
      () => {
        ready.reject(closedError());
        this.#end(undefined);
      },
      (error: unknown) => {
        ready.reject(error);
        // `start()` has reported this error, so `stopped` must not end the process.
        if (!hasStarted) this.stopped.catch(() => {});
        this.#end({ error });
      },
    );
    await ready.promise;
  }

  #createInstance(): Instance {
    const kafka = this.#kafka;
    const config = this.#config;
    const topology = this.#graph.build();
    const database = this.#openDatabase(join(config.stateDirectory, config.id));
    try {
      const state = new LocalState(database, config.cacheBytes);
      return new Instance({
        kafka,
        clock: kafka.cluster.clock,
        config,
        topology,
        state,
        counters: this.#counters,
        logger: withFields(config.logger ?? kafka.cluster.logger, { application: config.id }),
      });
    } catch (error) {
      database.close();
      throw error;
    }
  }

  #end(failure: { readonly error: unknown } | undefined): void {
    this.#reader.instance = undefined;
    this.#config.signal?.removeEventListener('abort', this.#onAbort);
    this.#ended ??= failure ? failedStatus(failure.error) : { state: 'closed' };
    if (failure) this.#stopped.reject(failure.error);
    else this.#stopped.resolve();
  }
}

/**
 * Creates an instance of a stream processing application. Define its topology, and then call `start()`.
 *
 *     const app = streams(kafka, { id: 'shop-stats' });
 *     const perMinute = app.stream(clicks)
 *       .groupBy((click) => click.page)
 *       .window({ size: minutes(1), grace: seconds(10) })
 *       .count({ name: 'clicks-per-minute' });
 *     await app.start();
 *
 * Outputs, state and offsets are committed together, so each record takes effect exactly once. It works with
 * Moldau, and with Apache Kafka 2.5 or later.
 *
 * @throws MoldauError INVALID_ARGUMENT if an option is invalid
 */
export function streams(kafka: KafkaClient, options: StreamsOptions): StreamsApplication {
  return new Application(kafka, options);
}
