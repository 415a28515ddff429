// Runs one connector in this process: either the tasks of a sink, or a source.
//
// Invariants:
// - A connector that fails does not stop other connectors. Its code runs only in its TaskScope.
// - close() flushes buffered records to the destination, within a time limit.

import { type Kafka, KafkaError, type Logger, type Producer, type Status } from '@moldau/client';
import { committedPosition } from '@moldau/client/service';
import { ConnectorFailure, RetriableError, type SourceProgress, type SourceTable } from '../api/connector.ts';
import type { BufferingSinkWriter, PartitionWriter } from '../api/writer-api.ts';
import { type ErasureStatus, SinkErasures } from '../erasure/sink-erasures.ts';
import type { PlannedSink, PlannedSource } from '../plan/connector-plan.ts';
import { whenAborted } from '../sink/partition-pipeline.ts';
import { toBufferingWriter } from '../sink/direct-writer.ts';
import { isRetriableKafkaError, errorMessage, asSentence } from '../toolkit/retry.ts';
import { consumesTopic, sinkGroupId } from '../sink/sink-config.ts';
import { confineOwnership } from '../sink/recovery/check-history.ts';
import { toPrintable } from '../sink/dead-letters.ts';
import { rewindWarning, undoneResetWarning } from '../sink/recovery/rewind-warning.ts';
import { SinkTask } from '../sink/sink-task.ts';
import type { SourceRecord } from '../api/source-api.ts';
import type { CollectorListener } from '../source/collector-listener.ts';
import { DeletedTopics } from '../source/deleted-topics.ts';
import type { OffsetsTopic } from '../source/source-offsets.ts';
import { SourceOwner } from '../source/source-owner.ts';
import { SourceProducer, toTransactionalId } from '../source/source-producer.ts';
import { type RejectSourceRecord, type SendOptions, sendRecords } from '../source/send-records.ts';
import { SourceWrites } from '../source/source-writes.ts';
import type { Conversion } from '../runtime/conversion.ts';
import type { TaskScope } from '../runtime/task-scope.ts';
import type { OffsetBackup } from './offset-backup.ts';
import type { SinkWatcher } from './sink-watcher.ts';

/**
 * `stalled` means that the connector retries a failing destination or input, or waits for Kafka or for a call
 * that does not return.
 */
export type ConnectorStatus = Status & ConnectorProgress;

interface ConnectorProgress {
  readonly name: string;
  readonly kind: 'sink' | 'source';
  /** How the output differs from the input, for example after a log was rewound. */
  readonly warning?: string;
  /** Number of records written (sink) or produced (source) since the connector started. */
  readonly records: number;
  /** Number of records that a sink skipped because they were rejected. */
  readonly skipped: number;
  /** Number of skipped or refused records that were written to the dead-letter topic. */
  readonly deadLetters: number;
  /** Estimated number of records in a sink's topics that are not yet durable in the destination. */
  readonly lag: number;
  /** The address that a source listens on, if any. */
  readonly address?: string;
  /** Present until a source has checked its input. */
  readonly isStarting?: true;
  /** Number of events that a collector has refused since it started, by reason. */
  readonly rejections?: Readonly<Record<string, number>>;
  /** The progress of a source's snapshot, while it takes one. */
  readonly progress?: SourceProgress;
  /** The bytes of its log that a source's database retains for it. */
  readonly retainedBytes?: number;
  /** The name of a source's replication slot. */
  readonly slot?: string;
  /** The tables that a source captures, or that a sink has set aside. */
  readonly tables?: readonly SourceTable[];
  /** How far a sink has come with the requests of `moldau forget`. */
  readonly erasures?: ErasureStatus;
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
  readonly offsets: () => Promise<OffsetsTopic>;
  /** The start of a source's transactional id. As in Kafka Connect, a worker passes its group id. */
  readonly transactionalIdPrefix: string;
  /** The topics that decide what runs and where it resumes. A source cannot send records to them. */
  readonly internalTopics: readonly string[];
  readonly offsetBackup: OffsetBackup;
  readonly sinkWatcher?: SinkWatcher;
  readonly collectors: CollectorListener;
  readonly scope: TaskScope;
  /** The id of the connector's first task. Default: 0. */
  readonly firstTask?: number;
  /** The session timeout of a sink's consumers. See SinkTaskOptions. */
  readonly sessionTimeout?: number;
  /** Returns SinkTaskOptions.topicsWithLostOffsets. Only a worker knows which topics a sink has consumed. */
  readonly findLostOffsets?: (sink: PlannedSink) => Promise<ReadonlySet<string> | undefined>;
}

const MAX_LISTED_TABLES = 10;

/**
 * Starts a connector. If the connector throws while it is being opened, the promise rejects with that error.
 */
export async function openConnector(
  planned: PlannedSink | PlannedSource,
  deps: ConnectorDeps,
): Promise<RunningConnector> {
  return await (planned.kind === 'sink' ? openSink(planned, deps) : openSource(planned, deps));
}

export function logConfigWarnings(warnings: readonly string[], logger: Logger): void {
  for (const reason of warnings) logger.warn({ event: 'connector.config_warning', reason }, 'config warning');
}

/** Calls a connector's open(). If the call is abandoned and completes later, closes its result. */
function openInScope<T extends { close?(): unknown }>(
  scope: TaskScope,
  open: () => T | Promise<T>,
): Promise<T> {
  return scope.call('Opening the connector', async () => {
    const opened = await open();
    if (scope.isOver) await opened.close?.();
    return opened;
  });
}

/** @param stallReason why the connector makes no progress, apart from a call that does not return */
export function describeState(
  scope: TaskScope,
  maskValues: (message: string) => string,
  stallReason: string | undefined,
): Status {
  if (scope.failure !== undefined) return { state: 'failed', reason: maskValues(scope.failure) };
  if (scope.isOver) return { state: 'closed' };
  const reason = stallReason ?? scope.stallReason;
  if (reason !== undefined) return { state: 'stalled', reason: toPrintable(maskValues(reason)) };
  return { state: scope.signal.aborted ? 'closing' : 'running' };
}

async function openSink(planned: PlannedSink, deps: ConnectorDeps): Promise<RunningConnector> {
  const { kafka, producer, offsetBackup, sinkWatcher, scope, firstTask = 0, sessionTimeout } = deps;
  const { name, definition, common, config, conversion, allowedPaths, maskValues } = planned;
  const { clock, random } = kafka.cluster;
  const { logger } = scope;
  const converters = conversion(clock, kafka.cluster.credentials(), { kafka, scope });
  const batchSize = definition.batchSize?.(config) ?? 1000;
  const retryPolicy = definition.retryPolicy?.(config);
  const listDeliveredPartitions = async () => {
    const group = sinkGroupId(name, common['group.id']);
    try {
      const commits = await scope.callRuntime(() => kafka.admin.groups.committed(group));
      // An offset of an operator or of Kafka Connect has no position.
      return commits.filter((commit) => (committedPosition(commit)?.marks.length ?? 0) > 0);
    } catch (cause) {
      throw new RetriableError(`Cannot read the offsets of ${group}: ${errorMessage(cause)}`, { cause });
    }
  };
  const opened = await openInScope(scope, () =>
    definition.open({
      name,
      config,
      clock: scope.clock,
      random,
      logger,
      allowedPaths,
      async countPartitions(topic) {
        try {
          return (await scope.callRuntime(() => kafka.admin.topics.describe(topic))).partitions.length;
        } catch (cause) {
          throw new RetriableError(`Cannot describe the topic ${topic}: ${errorMessage(cause)}`, { cause });
        }
      },
      async readTopicConfig(topic, configName) {
        const describe = () =>
          kafka.admin.configs.describe({ type: 'topic', name: topic }, { names: [configName] });
        try {
          return (await scope.callRuntime(describe)).get(configName)?.value ?? undefined;
        } catch (cause) {
          const message = `Cannot read the ${configName} of the topic ${topic}`;
          if (cause instanceof KafkaError && cause.code === 'TOPIC_AUTHORIZATION_FAILED')
            throw new ConnectorFailure(`${message}. Give the worker DESCRIBE_CONFIGS on it.`, { cause });
          throw new RetriableError(`${message}: ${errorMessage(cause)}`, { cause });
        }
      },
      hasCommittedOffsets: async () => (await listDeliveredPartitions()).length > 0,
      listDeliveredPartitions,
      routeTopic: converters.transform?.findDestinationPattern,
      async produce(topic, record) {
        try {
          await scope.callRuntime(() => producer().send(topic, { key: null, ...record }));
        } catch (cause) {
          const Failure = isRetriableKafkaError(cause) ? RetriableError : ConnectorFailure;
          throw new Failure(`Cannot produce to the topic ${topic}: ${errorMessage(cause)}`, { cause });
        }
      },
    }),
  );
  const writer = confineWriter(toBufferingWriter(opened), scope);
  const sink = { connector: name, group: sinkGroupId(name, common['group.id']), topics: common.topics ?? [] };
  let tasks: readonly SinkTask[] = [];
  let restoreError: string | undefined;
  const erasures =
    opened.erase &&
    new SinkErasures({
      kafka,
      consumes: (topic) => consumesTopic(common, topic),
      flush: async () => void (await Promise.all(tasks.map((task) => task.flush()))),
      erase: (erasure) =>
        scope.call(`Erasing keys of ${erasure.topic}`, (onProgress) =>
          opened.erase!({
            ...erasure,
            onProgress,
            routedTopic: converters.transform?.findDestinationPattern(erasure.topic) ?? erasure.topic,
          }),
        ),
      logger,
      signal: scope.signal,
    });
  const pipeline = {
    ...converters,
    keepsBytes: definition.keepsBytes,
    findErasedKeys: erasures && ((topic: string) => erasures.findKeys(topic)),
  };
  const fail = (error: unknown): void => scope.fail(describeFailure(error), error);
  const stopped = whenAborted(scope.signal).then(() => {
    for (const task of tasks) task.close();
    return undefined;
  });
  const run = async (): Promise<void> => {
    const restored = offsetBackup.restore(sink, scope.signal, (reason) => (restoreError = reason));
    const topicsWithLostOffsets = await Promise.race([
      restored.then(() => deps.findLostOffsets?.(planned)),
      stopped,
    ]);
    await erasures?.load((reason) => (restoreError = reason));
    restoreError = undefined;
    if (scope.signal.aborted) return;
    const backup = offsetBackup.forTasks(sink);
    tasks = Array.from(
      { length: writer.transaction === undefined ? common['tasks.max'] : 1 },
      (_, index) =>
        new SinkTask({
          name,
          task: firstTask + index,
          kafka,
          config: common,
          conversion: pipeline,
          batchSize,
          retryPolicy,
          writer,
          storesOffsets: definition.storesOffsets,
          resetsOffsets: definition.storesOffsets === true && definition.resetOffsets !== undefined,
          hasDefaultTolerance: planned.hasDefaultTolerance,
          isReplica: definition.writesEvents?.(config) === false,
          sessionTimeout,
          topicsWithLostOffsets,
          backup,
          sourceOffsets: deps.offsets,
          gaps: sinkWatcher?.forTask(sink),
          maskValues,
          logger,
        }),
    );
    const erasing = erasures?.run();
    await Promise.all(tasks.map((task) => task.run().catch(fail)));
    offsetBackup.onTasksEnded(sink);
    scope.stop();
    await erasing;
  };
  const finished = run().catch((error: unknown) => (scope.signal.aborted ? undefined : fail(error)));
  const ended = finished.then(async () => {
    scope.stop();
    await scope.close(() => opened.close?.());
    scope.end();
  });
  const sum = (getValue: (task: SinkTask) => number): number =>
    tasks.reduce((total, task) => total + getValue(task), 0);
  return {
    ended,
    close: () => (scope.stop(), ended),
    drainActiveTopics: () => tasks.flatMap((task) => task.drainActiveTopics()),
    status() {
      const tables = listSetAside(tasks, writer);
      return {
        name,
        kind: 'sink',
        ...describeState(
          scope,
          maskValues,
          tasks.find((task) => task.lastError !== undefined)?.lastError ??
            restoreError ??
            tasks.find((task) => task.stallReason !== undefined)?.stallReason ??
            (tables && describeSetAside(tables)),
        ),
        ...describeTables(tables, maskValues),
        ...describeWarning(
          [...findSinkWarnings(tasks, writer), erasures?.warning, sinkWatcher?.findWarning(sink)],
          pipeline,
          maskValues,
        ),
        ...describeErasures(erasures?.status, maskValues),
        records: sum((task) => task.counts.records),
        skipped: sum((task) => task.counts.skipped),
        deadLetters: sum((task) => task.counts.deadLetters),
        lag: sum((task) => task.lag),
      };
    },
  };
}

function describeErasures(
  status: ErasureStatus | undefined,
  maskValues: (message: string) => string,
): Pick<ConnectorStatus, 'erasures'> {
  if (status === undefined) return {};
  const hide = (text: string): string => toPrintable(maskValues(text));
  const kept =
    status.kept &&
    Object.fromEntries(Object.entries(status.kept).map(([topic, text]) => [topic, hide(text)]));
  return { erasures: { ...status, error: status.error && hide(status.error), kept } };
}

function listSetAside(tasks: readonly SinkTask[], writer: BufferingSinkWriter): SourceTable[] | undefined {
  const all = [...tasks.flatMap((task) => task.setAside), ...(writer.listSetAside?.() ?? [])];
  if (all.length === 0) return undefined;
  const byName = Map.groupBy(all, ({ name }) => name);
  return Array.from(byName.values(), ([first]) => ({
    ...first!,
    name: toPrintable(first!.name),
    state: 'set-aside',
  }));
}

/** Gives only the first reason, because one cause often stops many tables. */
function describeSetAside([first, ...others]: readonly SourceTable[]): string | undefined {
  if (others.length === 0) return first!.reason;
  const names = others.slice(0, MAX_LISTED_TABLES).map(({ name }) => name);
  const more = others.length > names.length ? ` and ${others.length - names.length} more` : '';
  return `${first!.reason} Also set aside, with their reasons in the log: ${names.join(', ')}${more}.`;
}

function findSinkWarnings(tasks: readonly SinkTask[], writer: BufferingSinkWriter): (string | undefined)[] {
  const rewinds = rewindWarning(tasks.flatMap((task) => task.logRewinds));
  const undoneResets = undoneResetWarning(tasks.flatMap((task) => task.operatorSkips));
  const [missedDeletes] = tasks.flatMap((task) => task.missedDeletes ?? []);
  const [skipped] = tasks.flatMap((task) => task.skipWarning ?? []);
  const own = tasks.flatMap((task) => [task.redriveWarning, task.roundsWarning]);
  return [skipped, ...own, rewinds, undoneResets, missedDeletes, writer.findWarning?.()];
}

function describeWarning(
  own: readonly (string | undefined)[],
  { topicSchemas }: Conversion,
  maskValues: (message: string) => string,
): Pick<ConnectorStatus, 'warning'> {
  const warnings = [...own, topicSchemas?.warning].filter((text) => text !== undefined);
  return warnings.length === 0 ? {} : { warning: toPrintable(maskValues(warnings.join(' '))) };
}

/** Makes each call of a sink's writers run in `scope`. */
function confineWriter(writer: BufferingSinkWriter, scope: TaskScope): BufferingSinkWriter {
  const { transaction } = writer;
  return {
    transaction: transaction && {
      createReader: () => transaction.createReader(),
      isBroken: () => transaction.isBroken(),
      commit: (isComplete) =>
        scope.call('Committing to the destination', () => transaction.commit(isComplete)),
      rollback: () => scope.call('Rolling back', () => transaction.rollback()).catch(() => {}),
    },
    undoesInserts: writer.undoesInserts,
    storesHistory: writer.storesHistory,
    refills: writer.refills,
    findTable: (topic) => writer.findTable?.(topic),
    listSetAside: writer.listSetAside?.bind(writer),
    findWarning: () => writer.findWarning?.(),
    async openPartition(partition, signal, ownership): Promise<PartitionWriter> {
      const writing = `Writing ${partition.topic}-${partition.partition} to the destination`;
      const opened = await scope.call(writing, () =>
        writer.openPartition(partition, scope.bind(signal), ownership && confineOwnership(ownership, scope)),
      );
      return {
        get position() {
          return opened.position;
        },
        history: opened.history,
        ...(opened.start && { start: (start) => opened.start!(start) }),
        prepareRefill: (offset) => scope.call(writing, () => opened.prepareRefill?.(offset)),
        undoInserts: (lost) => scope.call(writing, () => opened.undoInserts?.(lost)),
        put: (records, nextOffset, reject, flushDeadLetters) =>
          scope.call(writing, () =>
            opened.put(records, nextOffset, reject, () => scope.callRuntime(flushDeadLetters)),
          ),
        flush: (force, onProgress) =>
          scope.call(writing, (onCallProgress) =>
            opened.flush(force, (written) => {
              onCallProgress();
              onProgress?.(written);
            }),
          ),
        ...(opened.probe && { probe: (...args) => scope.call(writing, () => opened.probe!(...args)) }),
        discard: () => scope.call(writing, () => opened.discard()),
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
  { name, definition, common, config, conversion, allowedPaths, maskValues, registry }: PlannedSource,
  { kafka, producer, offsets, transactionalIdPrefix, internalTopics, collectors, scope }: ConnectorDeps,
): Promise<RunningConnector> {
  const { clock, random } = kafka.cluster;
  const pipeline = conversion(clock, kafka.cluster.credentials(), { kafka, scope });
  const owner = new SourceOwner(kafka, scope);
  const writes = new SourceWrites(scope);
  const topics = new Set<string>();
  let records = 0;
  const count = (topic: string, added: number): void => {
    records += added;
    topics.add(topic);
  };
  const transactional = new SourceProducer({
    kafka,
    connector: name,
    transactionalId: toTransactionalId(transactionalIdPrefix, name),
    registry,
    internalTopics,
    config: common,
    conversion: pipeline,
    scope,
    owner,
    writes,
    offsets,
    onCommitted: (counts) => counts.forEach((added, topic) => count(topic, added)),
  });
  const sending: SendOptions = {
    producer,
    defaultTopic: common.topic,
    internalTopics,
    conversion: pipeline,
    deletedTopics: definition.collectorPath === undefined ? undefined : new DeletedTopics(kafka.cluster),
    onStored: (topic) => count(topic, 1),
  };
  const produce = (batch: readonly SourceRecord[], reject?: RejectSourceRecord) =>
    writes.run(async () => {
      // A collector takes nothing from the original, and a browser does not repeat a refused click.
      if (definition.collectorPath === undefined) await owner.rejectDrill();
      return await sendRecords(sending, batch, reject);
    });
  const source = await openInScope(scope, () =>
    definition.open({
      name,
      config,
      clock: scope.clock,
      random,
      allowedPaths,
      signal: scope.signal,
      logger: scope.logger,
      collector: {
        trustedProxies: collectors.trustedProxies,
        async serve(handle) {
          const path = definition.collectorPath?.(config);
          if (path === undefined)
            throw new ConnectorFailure('Define collectorPath to receive HTTP requests.');
          const served = await scope.callRuntime(() => collectors.serve(name, path, scope.confine(handle)));
          // The next instance needs the path, even if this one fails to open or to close.
          void whenAborted(scope.signal).then(() => served.close());
          return served;
        },
      },
      offsets: () =>
        scope.callRuntime(async () => {
          const { topic, store } = await offsets();
          // Read the offsets that the previous owner of the task stored.
          await topic.readToEnd();
          return store.forConnector(name, (entry) => writes.run(() => topic.write(entry)));
        }),
      ownerEpoch: () => scope.callRuntime(() => owner.findEpoch()),
      transactions: () => transactional.open(),
      send: (record) => produce([record]),
      sendMany: async (batch, reject) => void (await produce(batch, reject)),
      topic: common.topic,
      topicSchema({ refresh = false } = {}) {
        const schema =
          common.topic === undefined
            ? undefined
            : pipeline.topicSchemas?.[refresh ? 'refresh' : 'get'](common.topic);
        return schema instanceof Promise ? schema.then((found) => found?.dataSchema) : schema?.dataSchema;
      },
      useKafka: (work) => scope.callRuntime(() => work(kafka)),
    }),
  );
  source.ended?.then(
    () => scope.stop(),
    // An abandoned source rejects at its next write. The task may be running again by then.
    (error: unknown) =>
      scope.isOver ? scope.logStopError(errorMessage(error)) : scope.fail(errorMessage(error), error),
  );
  const ended = whenAborted(scope.signal).then(async () => {
    await scope.close(() => source.close());
    await scope.close(() => writes.close());
    await scope
      .callRuntime(() => transactional.close())
      .catch((error: unknown) => scope.logStopError(errorMessage(error)));
    scope.end();
  });
  return {
    ended,
    close: () => (scope.stop(), ended),
    drainActiveTopics: () => {
      const drained = [...topics];
      topics.clear();
      return drained;
    },
    status: () => ({
      name,
      kind: 'source',
      ...describeState(scope, maskValues, source.lastError ?? writes.stallReason),
      records,
      skipped: 0,
      deadLetters: source.deadLetters ?? 0,
      lag: 0,
      ...describeWarning([source.warning], pipeline, maskValues),
      ...(source.address === undefined ? {} : { address: source.address }),
      ...(source.isStarting === true && { isStarting: true }),
      ...(source.rejections === undefined ? {} : { rejections: { ...source.rejections } }),
      ...(source.progress === undefined ? {} : { progress: source.progress }),
      ...(source.retainedBytes === undefined ? {} : { retainedBytes: source.retainedBytes }),
      ...(source.slot === undefined ? {} : { slot: maskValues(source.slot) }),
      ...describeTables(source.tables, maskValues),
    }),
  };
}

function describeTables(
  tables: readonly SourceTable[] | undefined,
  maskValues: (message: string) => string,
): Pick<ConnectorStatus, 'tables'> {
  if (tables === undefined) return {};
  return {
    tables: tables.map((table) =>
      table.reason === undefined ? table : { ...table, reason: toPrintable(maskValues(table.reason)) },
    ),
  };
}
