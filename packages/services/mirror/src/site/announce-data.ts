// Keeps a primary that has returned with an empty disk from serving as a new cluster beside its standby. The
// standby only reports its data. The node decides whether it becomes a drill (docs/decisions/drills.md).
import { KafkaError } from '@moldau/client';
import type { CallOptions } from '@moldau/client/admin';
import { alterMirror } from '../admin.ts';
import type { Site } from './site.ts';

/**
 * @param asOfMs the time of the standby's point, or of its failover
 * @throws KafkaError
 */
export async function announceData(
  primary: Site,
  name: string,
  asOfMs: number,
  call: CallOptions,
): Promise<void> {
  try {
    await alterMirror(primary.cluster, { name, operation: 'announce-data', dataAsOfMs: asOfMs }, call);
  } catch (error) {
    // The user of a standby from "moldau mirror create" need not have ALTER on the cluster.
    if (!(error instanceof KafkaError && error.code === 'CLUSTER_AUTHORIZATION_FAILED')) throw error;
  }
}
