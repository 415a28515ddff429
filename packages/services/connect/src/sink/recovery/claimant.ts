// Describes this cluster and its topics to history/destination-guard.ts.
//
// Invariant: the Kafka client runs in the context of the creator, and never in the scope of a connector.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Kafka } from '@moldau/client';
import { followLog, openSinkLog } from '@moldau/client/service';
import { RetriableError } from '../../api/connector.ts';
import type { Claimant } from '../../api/destination-api.ts';
import { rejectDrill } from '../../runtime/cluster-recovery.ts';
import { NotOwnerError } from '../../toolkit/not-owner-error.ts';
import { errorMessage, isRetriableKafkaError } from '../../toolkit/retry.ts';
import { readHistory } from './check-history.ts';

/** @param epoch the result of `rejectDrill` */
export function createClaimant(kafka: Kafka, epoch: number | undefined, signal: AbortSignal): Claimant {
  const { cluster } = kafka;
  const inContext = AsyncLocalStorage.snapshot();
  const call = <T>(work: () => Promise<T>): Promise<T> =>
    inContext(work).catch((cause: unknown) => {
      throw isRetriableKafkaError(cause) ? new RetriableError(errorMessage(cause), { cause }) : cause;
    });
  const describeTopic: Claimant['describeTopic'] = async (topic) => {
    const found = (await cluster.topics([topic], { signal, allowMissing: true })).get(topic);
    const partitions = found?.partitions.length ?? 0;
    if (partitions === 0) return { id: undefined, partitions };
    return {
      id: (await openSinkLog(cluster, { topic, partition: 0 }, signal).describe()).topicId,
      partitions,
    };
  };
  return {
    epoch,
    readId: () =>
      call(
        async () =>
          cluster.image.clusterId ?? (await kafka.admin.cluster.describe({ signal })).clusterId ?? '',
      ),
    describeTopic: (topic) => call(() => describeTopic(topic)),
    isMirrored: (topic) =>
      call(() =>
        rejectDrill(kafka, { topic, signal }).then(
          () => false,
          (error: unknown) => error instanceof NotOwnerError || Promise.reject(error),
        ),
      ),
    compare: (place, text) =>
      call(async () => {
        const history = await readHistory(text);
        if (history.position.offset === 0) return undefined;
        const topic = await describeTopic(place.topic);
        const { topicId } = history.position;
        const isMissing = place.partition >= topic.partitions;
        if (isMissing) return topicId !== undefined && topicId === topic.id ? 'changed' : 'unrelated';
        const { change } = await followLog(
          history,
          history.deliveries.next,
          openSinkLog(cluster, place, signal),
        );
        return change === 'none' ? 'intact' : change === 'recreated' ? 'unrelated' : 'changed';
      }),
  };
}
