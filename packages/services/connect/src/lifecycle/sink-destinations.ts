// Finds or takes the destinations of a sink that belong to another cluster, without running the sink.
//
// Invariant: only `takesOver` changes a destination, and only its stored owner.

import type { Kafka } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import type { ForeignDestination } from '../api/destination-api.ts';
import type { PlannedSink } from '../plan/connector-plan.ts';
import { rejectDrill } from '../runtime/cluster-recovery.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import { createClaimant } from '../sink/recovery/claimant.ts';
import { consumesTopic } from '../sink/sink-config.ts';

const TIMEOUT_MS = 20_000;

/**
 * Returns the foreign destinations of the sink's topics, which need not exist yet.
 *
 * @throws NotOwnerError on a drill, RetriableError, KafkaError, or the error of the sink
 */
export async function findForeignDestinations(
  planned: PlannedSink,
  kafka: Kafka,
  { takesOver = false } = {},
): Promise<readonly ForeignDestination[]> {
  if (planned.definition.supportsDryRun !== true) return [];
  const { clock } = kafka.cluster;
  const scope = new TaskScope(
    clock,
    createLogger(() => {}),
  );
  const { promise: timedOut, reject } = Promise.withResolvers<never>();
  const timer = clock.setTimer(TIMEOUT_MS, () =>
    reject(new RetriableError(`The destination did not name its owner within ${TIMEOUT_MS} ms.`)),
  );
  try {
    return await Promise.race([visitDestinations(planned, kafka, scope, takesOver), timedOut]);
  } finally {
    timer.cancel();
    scope.end();
  }
}

async function visitDestinations(
  { name, definition, config, common, allowedPaths, conversion }: PlannedSink,
  kafka: Kafka,
  scope: TaskScope,
  takesOver: boolean,
): Promise<ForeignDestination[]> {
  const { signal } = scope;
  const { clock, random } = kafka.cluster;
  const cluster = createClaimant(kafka, await rejectDrill(kafka, { signal }), signal);
  const topics =
    common.topics ??
    (await kafka.admin.topics.list({ signal })).flatMap((each) =>
      consumesTopic(common, each.name) ? each.name : [],
    );
  const { transform } = conversion(clock, kafka.cluster.credentials(), { kafka, scope });
  return await scope.call('Reading the owner of the destination', async () => {
    const writer = await definition.open({
      name,
      config,
      clock: scope.clock,
      random,
      logger: scope.logger,
      allowedPaths,
      produce: () => Promise.reject(new ConnectorFailure('A dry run cannot produce records.')),
      countPartitions: () => Promise.resolve(1),
      readTopicConfig: () => Promise.resolve(undefined),
      routeTopic: transform?.findDestinationPattern,
      dryRun: { topics: [], records: [], reject() {} },
    });
    const found = new Map<string, ForeignDestination>();
    try {
      for (const topic of topics) {
        const foreign = (await writer.destinations?.findForeign(topic, cluster, signal)) ?? [];
        for (const each of foreign) found.set(each.name, each);
        if (takesOver && foreign.length > 0) await writer.destinations?.takeOver(topic, cluster, signal);
      }
    } finally {
      await writer.close?.();
    }
    return [...found.values()];
  });
}
