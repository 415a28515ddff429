// Finds the problems that a sink with a valid config would run into when it starts.
//
//     topics exist? ──> read a recent record of each ──> convert and transform ──> open the sink as a dry run
//
// Invariants:
// - Nothing is written to Kafka or to the destination, and no group is joined.
// - The check ends after VERIFY_TIMEOUT_MS, even if the destination does not respond.

import type { Consumer, Kafka } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import type { RawRecord } from '@moldau/client/records';
import { ConnectorFailure, type DryRun, RetriableError } from '../api/connector.ts';
import type { SinkRecord } from '../api/writer-api.ts';
import type { PlannedSink } from '../plan/connector-plan.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import { convertRecords, type RawConsumerRecord } from '../sink/convert-records.ts';
import { AccessError } from '../toolkit/access-error.ts';
import { isCertificateError } from '../toolkit/http-client.ts';
import { asSentence, errorMessage, isTransient } from '../toolkit/retry.ts';

export const VERIFY_TIMEOUT_MS = 20_000;
/** Shorter, because `moldau apply` waits this long for each sink whose destination does not respond. */
const PROBE_TIMEOUT_MS = 5000;
const SAMPLE_TIMEOUT_MS = 3000;
const MAX_SAMPLED_TOPICS = 10;
/** A partition can end with a transaction marker, so the last record can be before the last offset. */
const SAMPLE_OFFSETS = 2;

const STAGE_CONFIGS: Readonly<Record<string, string>> = {
  KEY_CONVERTER: 'key.converter',
  VALUE_CONVERTER: 'value.converter',
  TRANSFORMATION: 'transforms',
};

/** Returns one message for each problem. A message names the responsible config in double quotes. */
export async function verifySink(planned: PlannedSink, kafka: Kafka): Promise<readonly string[]> {
  const problems: string[] = [];
  const failures = await runInScope(kafka, VERIFY_TIMEOUT_MS, (scope) =>
    findProblems(planned, kafka, scope, problems),
  );
  return [...new Set([...problems, ...failures.map(errorMessage)])];
}

/**
 * Tries a sink's address, CA and credentials. It needs no topic, because `moldau apply` calls it before it
 * creates them. Returns `errors` if the config or the server must be corrected, and `warnings` if the sink
 * would only wait.
 */
export async function probeSink(
  planned: PlannedSink,
  kafka: Kafka,
): Promise<{ readonly errors: readonly string[]; readonly warnings: readonly string[] }> {
  const failures = await runInScope(kafka, PROBE_TIMEOUT_MS, (scope) =>
    openDryRun(planned, kafka, scope, { topics: [], records: [], reject() {} }),
  );
  const isError = (failure: unknown): boolean =>
    !isTransient(failure) || failure instanceof AccessError || isCertificateError(failure);
  return {
    errors: failures.filter(isError).map(errorMessage),
    warnings: failures
      .filter((failure) => !isError(failure))
      .map((failure) => `${asSentence(errorMessage(failure))} The sink will keep trying.`),
  };
}

/** Returns the error of `work`, and the failure of its scope. */
async function runInScope(
  { cluster: { clock } }: Kafka,
  timeoutMs: number,
  work: (scope: TaskScope) => Promise<void>,
): Promise<readonly unknown[]> {
  const failures: unknown[] = [];
  const { promise: timedOut, reject } = Promise.withResolvers<never>();
  const timer = clock.setTimer(timeoutMs, () =>
    reject(
      new RetriableError(
        `The destination did not respond within ${timeoutMs} ms. Check its address and the firewall.`,
      ),
    ),
  );
  // A dry run reports its problems to the caller.
  const scope = new TaskScope(
    clock,
    createLogger(() => {}),
  );
  try {
    await Promise.race([work(scope), timedOut]);
  } catch (error) {
    failures.push(error);
  } finally {
    timer.cancel();
    scope.end();
  }
  return scope.failure === undefined ? failures : [...failures, scope.failure];
}

async function findProblems(
  planned: PlannedSink,
  kafka: Kafka,
  scope: TaskScope,
  problems: string[],
): Promise<void> {
  const { common } = planned;
  const { clock } = kafka.cluster;
  const described = await kafka.admin.topics.describe([...(common.topics ?? [])]);
  for (const { item, error } of described)
    if (error?.code === 'UNKNOWN_TOPIC_OR_PARTITION')
      problems.push(`"topics" names the topic ${item}, which does not exist. The sink would wait for it.`);
    else if (error !== undefined) problems.push(`"topics" names the topic ${item}: ${error.message}`);

  const report = (
    { topic, partition, offset }: SinkRecord | RawConsumerRecord,
    reason: unknown,
    hint = '',
  ) => {
    const effect = planned.hasDefaultTolerance ? 'reject the record' : 'fail';
    if (common['errors.tolerance'] !== 'all' || planned.hasDefaultTolerance)
      problems.push(
        `${hint}The task would ${effect} at offset ${offset} of ${topic}-${partition}: ${asSentence(errorMessage(reason))}`,
      );
  };
  const conversion = {
    ...planned.conversion(clock, kafka.cluster.credentials(), { kafka, scope }),
    keepsBytes: planned.definition.keepsBytes,
  };
  const records: SinkRecord[] = [];
  for (const { name: topic, partitions } of described.values.slice(0, MAX_SAMPLED_TOPICS))
    await withLastRecord(kafka, topic, partitions, async (record, toRaw) => {
      const converted = await convertRecords({ records: [record] }, conversion, toRaw);
      records.push(...converted.records);
      for (const { reason, stage } of converted.rejected)
        report(record, reason, `Check "${STAGE_CONFIGS[stage]}". `);
    });

  const topics =
    conversion.transform === undefined ? (common.topics ?? []) : records.map(({ topic }) => topic);
  await openDryRun(planned, kafka, scope, { topics, records, reject: report });
}

async function openDryRun(
  { name, definition, config, allowedPaths }: PlannedSink,
  { cluster: { random } }: Kafka,
  scope: TaskScope,
  dryRun: DryRun,
): Promise<void> {
  if (definition.supportsDryRun !== true) return;
  const context = {
    name,
    config,
    clock: scope.clock,
    random,
    logger: scope.logger,
    allowedPaths,
    produce: () => Promise.reject(new ConnectorFailure('A dry run cannot produce records.')),
    countPartitions: () => Promise.resolve(1),
    readTopicConfig: () => Promise.resolve(undefined),
    dryRun,
  };
  await scope.call('The dry run', async () => (await definition.open(context)).close?.());
}

/** Calls `use` with the last record of the first partition that has one, if it arrives in time. */
async function withLastRecord(
  kafka: Kafka,
  topic: string,
  partitions: readonly { readonly partition: number; readonly leader: number }[],
  use: (record: RawConsumerRecord, toRaw: (record: RawConsumerRecord) => RawRecord) => Promise<void>,
): Promise<void> {
  const online = partitions.filter(({ leader }) => leader >= 0);
  const list = async (at: 'earliest' | 'latest') =>
    (await kafka.admin.offsets.list(online.map(({ partition }) => ({ topic, partition, at })))).orThrow();
  const [starts, ends] = await Promise.all([list('earliest'), list('latest')]);
  const index = ends.findIndex(({ offset }, at) => offset > starts[at]!.offset);
  if (index < 0) return;
  const offset = Math.max(starts[index]!.offset, ends[index]!.offset - SAMPLE_OFFSETS);
  await using consumer: Consumer<RawConsumerRecord> = kafka.consumer({
    assign: [{ topic, partition: online[index]!.partition, offset }],
    from: 'earliest',
  });
  const timeout = new AbortController();
  const timer = kafka.cluster.clock.setTimer(SAMPLE_TIMEOUT_MS, () => timeout.abort());
  const { source } = consumer;
  const batch = await source
    .poll(SAMPLE_OFFSETS, timeout.signal)
    .catch((error: unknown) => {
      if (timeout.signal.aborted) return undefined;
      throw new ConnectorFailure(`The worker cannot read the topic ${topic} of "topics"`, { cause: error });
    })
    .finally(() => timer.cancel());
  const record = batch?.records.at(-1);
  if (record !== undefined) await use(record, (each) => source.raw(each));
}
