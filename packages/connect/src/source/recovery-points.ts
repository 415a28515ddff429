// Asks a Moldau cluster how recent a state its standbys and its backup hold. Apache Kafka gets no request.

import type { Kafka } from '@moldau/client';
import {
  describeMirrorsRequest,
  describeMirrorsResponse,
  newDescribeMirrorsRequest,
} from '@moldau/protocol/messages/describe-mirrors';
import type { RecoveryPoint } from './source-api.ts';

const API = { request: describeMirrorsRequest, response: describeMirrorsResponse };

/** @throws KafkaError */
export async function findRecoveryPoints({ cluster }: Kafka, signal: AbortSignal): Promise<RecoveryPoint[]> {
  if ((await cluster.version('any', API, { signal })) === undefined) return [];
  // The broker measures the ages later than this, so a point is never older than its result.
  const sentAtMs = cluster.clock.monotonic();
  const request = newDescribeMirrorsRequest({ onlyRecoveryPoints: true });
  const { message } = await cluster.request('any', API, request, { signal });
  return message.recoveryPoints.map(({ isBackup, ageMs }) => ({
    kind: isBackup ? 'backup' : 'standby',
    timeMs: ageMs < 0 ? undefined : sentAtMs - ageMs,
  }));
}
