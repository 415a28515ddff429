// Runs one connector in this process: either the tasks of a sink, or a source.
//
// Invariants:
// - A connector that fails does not stop other connectors.
// - close() flushes buffered records to the destination, within a time limit.

import { type Kafka, KafkaError, type Producer } from '@moldau/client';
import { ConnectorFailure, type GatheringTarget, RetriableError, type RunningSource } from './connector.ts';
import type { PlannedSink, PlannedSource } from './planned-connectors.ts';
import { gathering } from './sink/direct-writer.ts';
import { isRetriableKafkaError, messageOf, sentence } from './sink/patience.ts';
import { SinkTask } from './sink/sink-task.ts';
import { sentRecord } from './source/sent-record.ts';
import type { SourceOffsets } from './source/source-offsets.ts';

export interface ConnectorStatus {
  readonly name: string;
  readonly kind: 'sink' | 'source';
  /** `retrying` means that the destination is failing and the connector is retrying with backoff. */
  readonly state: 'running' | 'waiting' | 'failed' | 'stopped';
  /** The error that caused the `retrying` or `failed` state. */
  readonly trouble?: string;
  /** Number of records written (sink) or produced (source) since the connector started. */
  readonly records: number;
  /** Number of records that a sink skipped because they were rejected. */
  readonly passedOver: number;
  /** Estimated number of records in a sink's topics that are not yet durable in the destination. */
  readonly lag: number;
  /** The address that a source listens on, if any. */
  readonly address?: string;
}

export type Tell = (level: 'info' | 'warn' | 'error', message: string) => void;

export interface RunningConnector {
  readonly status: () => ConnectorStatus;
  /** Returns the topics that the connector has read or written since the previous call. */
  readonly takeTopics: () => readonly string[];
  readonly close: () => Promise<void>;
  /** Resolves when the connector has stopped, after a failure or after close(). */
  readonly ended: Promise<void>;
}

export interface Surroundings {
  readonly kafka: Kafka;
  /** Returns the producer that all connectors in the process share. */
  readonly producer: () => Producer;
  /** Returns the offsets of a source. */
  readonly offsets: () => Promise<SourceOffsets>;
  readonly tell: Tell;
  /** The id of the connector's first task. Default: 0. */
  readonly firstTask?: number;
  /** The session timeout of a sink's consumers. See SinkTaskOptions. */
  readonly sessionTimeout?: number;
}

/**
 * Starts a connector.
 *
 * @throws the error that the connector throws when it is opened
 */
export function openConnector(
  planned: PlannedSink | PlannedSource,
  surroundings: Surroundings,
): Promise<RunningConnector> {
  for (const each of planned.passedOver) surroundings.tell('warn', each);
  return planned.kind === 'sink' ? openSink(planned, surroundings) : openSource(planned, surroundings);
}

async function openSink(
  { name, definition, common, settings, conversion }: PlannedSink,
  { kafka, producer, tell, firstTask = 0, sessionTimeout }: Surroundings,
): Promise<RunningConnector> {
  const { clock, random } = kafka.cluster;
  const converting = conversion(clock);
  const target: GatheringTarget = gathering(
    await definition.open({
      name,
      settings,
      clock,
      random,
      tell: (message, level = 'info') => tell(level, message),
      async produce(topic, record) {
        try {
          await producer().send(topic, { key: null, ...record });
        } catch (cause) {
          const Failure = isRetriableKafkaError(cause) ? RetriableError : ConnectorFailure;
          throw new Failure(`Cannot produce to the topic ${topic}: ${messageOf(cause)}`, { cause });
        }
      },
    }),
  );
  const tasks = Array.from(
    { length: common['tasks.max'] },
    (_, at) =>
      new SinkTask({
        name,
        task: firstTask + at,
        kafka,
        settings: common,
        conversion: converting,
        batchSize: definition.batchSize?.(settings) ?? 1000,
        retryPolicy: definition.retryPolicy?.(settings),
        target,
        sessionTimeout,
        tell,
      }),
  );
  let failure: string | undefined;
  let over = false;
  const ended = Promise.all(
    tasks.map((task) =>
      task.run().catch((error: unknown) => {
        failure ??= describeFailure(error);
        tell('error', `connector failed: ${describeFailure(error)}`);
        for (const each of tasks) each.close();
      }),
    ),
  ).then(async () => {
    over = true;
    await target.close?.();
  });
  const sum = (of: (task: SinkTask) => number): number => tasks.reduce((total, task) => total + of(task), 0);
  return {
    ended,
    close: async () => {
      for (const task of tasks) task.close();
      await ended;
    },
    takeTopics: () => tasks.flatMap((task) => task.takeTopics()),
    status: () => {
      const trouble = failure ?? tasks.find((task) => task.trouble !== undefined)?.trouble;
      const state =
        failure !== undefined ? 'failed' : over ? 'stopped' : trouble === undefined ? 'running' : 'waiting';
      return {
        name,
        kind: 'sink',
        state,
        ...(trouble === undefined ? {} : { trouble }),
        records: sum((task) => task.counts.records),
        passedOver: sum((task) => task.counts.passedOver),
        lag: sum((task) => task.lag),
      };
    },
  };
}

/** An unclassified error is probably a bug, so its description includes the stack trace. */
function describeFailure(error: unknown): string {
  if (error instanceof ConnectorFailure || error instanceof KafkaError) return messageOf(error);
  const stack = error instanceof Error ? `\n${error.stack}` : '';
  return `Unexpected error in the connector: ${sentence(messageOf(error))} Only a RetriableError is retried.${stack}`;
}

async function openSource(
  { name, definition, common, settings, conversion, allowedPaths }: PlannedSource,
  { kafka, producer, offsets, tell }: Surroundings,
): Promise<RunningConnector> {
  const { clock, random } = kafka.cluster;
  const converting = conversion(clock);
  const ending = new AbortController();
  const topics = new Set<string>();
  let records = 0;
  const source: RunningSource = await definition.open({
    name,
    settings,
    clock,
    random,
    allowedPaths,
    signal: ending.signal,
    offsets,
    tell: (message, level = 'info') => tell(level, message),
    send: async (record) => {
      const topic = record.topic ?? common.topic;
      if (topic === undefined) throw new TypeError('The record has no topic. Set one on the record, or set the "topic" config.');
      const sent = await sentRecord(record, topic, converting);
      if (sent === undefined) return undefined;
      const stored = await producer().send(sent.topic, sent.record);
      records++;
      topics.add(sent.topic);
      return stored;
    },
  });
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  let failure: string | undefined;
  source.ended?.then(resolve, (error: unknown) => {
    failure = messageOf(error);
    tell('error', `connector failed: ${failure}`);
    resolve();
  });
  return {
    ended,
    close: async () => {
      ending.abort(new Error('the connector is closed'));
      await source.close();
      resolve();
    },
    takeTopics: () => {
      const taken = [...topics];
      topics.clear();
      return taken;
    },
    status: () => ({
      name,
      kind: 'source',
      state: failure !== undefined ? 'failed' : ending.signal.aborted ? 'stopped' : 'running',
      ...(failure === undefined ? {} : { trouble: failure }),
      records,
      passedOver: 0,
      lag: 0,
      ...(source.address === undefined ? {} : { address: source.address }),
    }),
  };
}
