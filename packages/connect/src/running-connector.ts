// Runs one connector in this process: either the tasks of a sink, or a source.
//
// Invariants:
// - A connector that fails does not stop other connectors.
// - close() flushes buffered records to the destination, within a time limit.

import { type Kafka, KafkaError, type Producer } from '@moldau/client';
import {
  ConnectorFailure,
  type BufferingSinkWriter,
  RetriableError,
  type RunningSource,
} from './connector.ts';
import type { PlannedSink, PlannedSource } from './connector-plan.ts';
import { toBufferingWriter } from './sink/direct-writer.ts';
import { isRetriableKafkaError, errorMessage, asSentence } from './sink/retry.ts';
import { SinkTask } from './sink/sink-task.ts';
import { serializeRecord } from './source/source-record.ts';
import type { SourceOffsets } from './source/source-offsets.ts';
import type { ConnectorLogger } from './connector-log.ts';

export interface ConnectorStatus {
  readonly name: string;
  readonly kind: 'sink' | 'source';
  /**
   * The connector's state. `retrying` means that the destination is failing and the connector is retrying
   * with backoff.
   */
  readonly state: 'running' | 'retrying' | 'failed' | 'stopped';
  /** The error that caused the `retrying` or `failed` state. */
  readonly lastError?: string;
  /** Number of records written (sink) or produced (source) since the connector started. */
  readonly records: number;
  /** Number of records that a sink skipped because they were rejected. */
  readonly skipped: number;
  /** Number of skipped records that were written to the dead-letter topic. */
  readonly deadLetters: number;
  /** Estimated number of records in a sink's topics that are not yet durable in the destination. */
  readonly lag: number;
  /** The address that a source listens on, if any. */
  readonly address?: string;
}

export interface RunningConnector {
  readonly status: () => ConnectorStatus;
  /** Returns the topics that the connector has read or written since the previous call. */
  readonly drainActiveTopics: () => readonly string[];
  readonly close: () => Promise<void>;
  /** Resolves when the connector has stopped, after a failure or after close(). */
  readonly ended: Promise<void>;
}

export interface ConnectorDeps {
  readonly kafka: Kafka;
  /** Returns the producer that all connectors in the process share. */
  readonly producer: () => Producer;
  /** Returns the store for a source connector's offsets. */
  readonly offsets: () => Promise<SourceOffsets>;
  readonly logger: ConnectorLogger;
  /** The id of the connector's first task. Default: 0. */
  readonly firstTask?: number;
  /** The session timeout of a sink's consumers. See SinkTaskOptions. */
  readonly sessionTimeout?: number;
}

/**
 * Starts a connector. If the connector throws while it is being opened, the promise rejects with that error.
 */
export function openConnector(
  planned: PlannedSink | PlannedSource,
  deps: ConnectorDeps,
): Promise<RunningConnector> {
  logConfigWarnings(planned.warnings, deps.logger);
  return planned.kind === 'sink' ? openSink(planned, deps) : openSource(planned, deps);
}

export function logConfigWarnings(warnings: readonly string[], logger: ConnectorLogger): void {
  for (const reason of warnings) logger.warn({ event: 'connector.config_warning', reason }, 'config warning');
}

async function openSink(
  { name, definition, common, config, conversion }: PlannedSink,
  { kafka, producer, logger, firstTask = 0, sessionTimeout }: ConnectorDeps,
): Promise<RunningConnector> {
  const { clock, random } = kafka.cluster;
  const pipeline = conversion(clock);
  const writer: BufferingSinkWriter = toBufferingWriter(
    await definition.open({
      name,
      config,
      clock,
      random,
      logger,
      async produce(topic, record) {
        try {
          await producer().send(topic, { key: null, ...record });
        } catch (cause) {
          const Failure = isRetriableKafkaError(cause) ? RetriableError : ConnectorFailure;
          throw new Failure(`Cannot produce to the topic ${topic}: ${errorMessage(cause)}`, { cause });
        }
      },
    }),
  );
  const tasks = Array.from(
    { length: common['tasks.max'] },
    (_, index) =>
      new SinkTask({
        name,
        task: firstTask + index,
        kafka,
        config: common,
        conversion: pipeline,
        batchSize: definition.batchSize?.(config) ?? 1000,
        retryPolicy: definition.retryPolicy?.(config),
        writer,
        storesOffsets: definition.storesOffsets,
        sessionTimeout,
        logger,
      }),
  );
  let failure: string | undefined;
  let stopped = false;
  const ended = Promise.all(
    tasks.map((task) =>
      task.run().catch((error: unknown) => {
        failure ??= describeFailure(error);
        logger.error({ event: 'connector.failed', reason: describeFailure(error) }, 'connector failed');
        for (const item of tasks) item.close();
      }),
    ),
  ).then(async () => {
    stopped = true;
    await writer.close?.();
  });
  const sum = (getValue: (task: SinkTask) => number): number =>
    tasks.reduce((total, task) => total + getValue(task), 0);
  return {
    ended,
    close: async () => {
      for (const task of tasks) task.close();
      await ended;
    },
    drainActiveTopics: () => tasks.flatMap((task) => task.drainActiveTopics()),
    status: () => {
      const lastError = failure ?? tasks.find((task) => task.lastError !== undefined)?.lastError;
      const state =
        failure !== undefined
          ? 'failed'
          : stopped
            ? 'stopped'
            : lastError === undefined
              ? 'running'
              : 'retrying';
      return {
        name,
        kind: 'sink',
        state,
        ...(lastError === undefined ? {} : { lastError }),
        records: sum((task) => task.counts.records),
        skipped: sum((task) => task.counts.skipped),
        deadLetters: sum((task) => task.counts.deadLetters),
        lag: sum((task) => task.lag),
      };
    },
  };
}

/**
 * Describes the error that failed a connector. An error other than ConnectorFailure or KafkaError is probably
 * a bug, so its description includes the stack trace.
 */
function describeFailure(error: unknown): string {
  if (error instanceof ConnectorFailure || error instanceof KafkaError) return errorMessage(error);
  const stack = error instanceof Error ? `\n${error.stack}` : '';
  return `Unexpected error in the connector: ${asSentence(errorMessage(error))} Only a RetriableError is retried.${stack}`;
}

async function openSource(
  { name, definition, common, config, conversion, allowedPaths }: PlannedSource,
  { kafka, producer, offsets, logger }: ConnectorDeps,
): Promise<RunningConnector> {
  const { clock, random } = kafka.cluster;
  const pipeline = conversion(clock);
  const abortController = new AbortController();
  const topics = new Set<string>();
  let records = 0;
  const source: RunningSource = await definition.open({
    name,
    config,
    clock,
    random,
    allowedPaths,
    signal: abortController.signal,
    offsets,
    logger,
    send: async (record) => {
      const topic = record.topic ?? common.topic;
      if (topic === undefined)
        throw new TypeError('The record has no topic. Set one on the record, or set the "topic" config.');
      const serialized = await serializeRecord(record, topic, pipeline);
      if (serialized === undefined) return undefined;
      const stored = await producer().send(serialized.topic, serialized.record);
      records++;
      topics.add(serialized.topic);
      return stored;
    },
  });
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  let failure: string | undefined;
  source.ended?.then(resolve, (error: unknown) => {
    failure = errorMessage(error);
    logger.error({ event: 'connector.failed', reason: failure }, 'connector failed');
    resolve();
  });
  return {
    ended,
    close: async () => {
      abortController.abort(new Error('the connector is closed'));
      await source.close();
      resolve();
    },
    drainActiveTopics: () => {
      const drained = [...topics];
      topics.clear();
      return drained;
    },
    status: () => ({
      name,
      kind: 'source',
      state: failure !== undefined ? 'failed' : abortController.signal.aborted ? 'stopped' : 'running',
      ...(failure === undefined ? {} : { lastError: failure }),
      records,
      skipped: 0,
      deadLetters: 0,
      lag: 0,
      ...(source.address === undefined ? {} : { address: source.address }),
    }),
  };
}
