// Calls a source while it is not running: to check its external system, and to delete what it keeps there.
//
// Invariant: a source's offsets are deleted only after its resources. If that fails, it can still resume.

import type { Kafka, Logger } from '@moldau/client';
import { withFields } from '@moldau/client/logger';
import type { Clock, Random } from '@moldau/runtime';
import { rejectDrill } from '../runtime/cluster-recovery.ts';
import type { ConfigDef } from '../config/config-def.ts';
import { type ConnectorContext, RetriableError } from '../api/connector.ts';
import type { SourceOffset, SourcePartition } from '../api/source-api.ts';
import type { PlannedSource } from '../plan/connector-plan.ts';
import { errorMessage } from '../toolkit/retry.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import type { OffsetsTopic } from '../source/source-offsets.ts';

const TIMEOUT_MS = 60_000;
/** `moldau apply` waits this long for each source whose system does not respond. */
const PROBE_TIMEOUT_MS = 10_000;

interface Runtime {
  readonly clock: Clock;
  readonly random: Random;
}

export interface SourceVerdict {
  /** One message for each problem that would stop the source. */
  readonly problems: readonly string[];
  /** What it would publish. */
  readonly plan: readonly string[];
}

export async function verifySource(
  planned: PlannedSource,
  runtime: Runtime,
  logger: Logger,
): Promise<SourceVerdict> {
  const plan: string[] = [];
  const problems = await callSource(
    planned,
    runtime,
    logger,
    async (context) => (await planned.definition.verify?.(context, (line) => void plan.push(line))) ?? [],
  ).catch((error: unknown) => [errorMessage(error)]);
  return { problems, plan };
}

/** Like `verifySource`, but stops waiting early. The call continues until the source has cleaned up. */
export async function probeSource(
  planned: PlannedSource,
  runtime: Runtime,
  logger: Logger,
): Promise<SourceVerdict> {
  const { promise: timedOut, resolve } = Promise.withResolvers<SourceVerdict>();
  const problems = [`What the source would publish is unknown after ${PROBE_TIMEOUT_MS / 1000} s.`];
  const timer = runtime.clock.setTimer(PROBE_TIMEOUT_MS, () => resolve({ problems, plan: [] }));
  try {
    return await Promise.race([verifySource(planned, runtime, logger), timedOut]);
  } finally {
    timer.cancel();
  }
}

/** @throws the source's error, RetriableError on a drill, or KafkaError */
export async function releaseSource(
  planned: PlannedSource,
  kafka: Kafka,
  { topic, store }: OffsetsTopic,
  logger: Logger,
): Promise<void> {
  const ownerEpoch = await rejectDrill(kafka, { topic: topic.topic });
  await topic.readToEnd();
  const hasOffsets = store.all(planned.name).length > 0;
  await callSource(planned, kafka.cluster, logger, async (context, scope) => {
    const readOffset = async (partition: SourcePartition): Promise<SourceOffset | undefined> => {
      await scope.callRuntime(() => topic.readToEnd());
      return store.forConnector(planned.name, (entry) => topic.write(entry)).get(partition);
    };
    await planned.definition.resources?.release(context, { hasOffsets, ownerEpoch, readOffset });
  });
  await topic.readToEnd();
  for (const { partition } of store.all(planned.name))
    await topic.write(store.entry(planned.name, partition as SourcePartition, null));
}

async function callSource<T>(
  { name, config, allowedPaths, hideSecrets }: PlannedSource,
  { clock, random }: Runtime,
  logger: Logger,
  call: (context: ConnectorContext<ConfigDef>, scope: TaskScope) => Promise<T>,
): Promise<T> {
  const scope = new TaskScope(clock, withFields(logger, { connector: name }));
  scope.hideSecrets = hideSecrets;
  const context = { name, config, clock: scope.clock, random, logger: scope.logger, allowedPaths };
  const { promise: timedOut, reject } = Promise.withResolvers<never>();
  const timer = clock.setTimer(TIMEOUT_MS, () =>
    reject(new RetriableError(`The source did not respond within ${TIMEOUT_MS / 1000} s.`)),
  );
  try {
    return await Promise.race([scope.call('Calling the source', () => call(context, scope)), timedOut]);
  } finally {
    timer.cancel();
    scope.end();
  }
}
