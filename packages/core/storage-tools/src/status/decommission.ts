// `moldau cluster decommission` permanently removes a stopped broker from the cluster.
//
// Brokers hold no data, so there is nothing to drain. Running brokers take the removed broker's place in
// replica lists. The removed broker's dynamic configs are deleted, and its ID becomes free.
//
// Invariants:
// - Everything changes in one transaction, and only while no running process holds the broker ID.
// - The replication factor is reduced only on request.
import {
  applyChanges,
  type MetadataChange,
  type MetadataImage,
  replaceReplicas,
  unregisterBroker,
} from '@moldau/broker/metadata';
import {
  type Database,
  openPostgresMetadataStore,
  releaseBrokerId,
  sessionsWithIds,
  type Statement,
} from '@moldau/broker/cluster-storage';
import { silentLogger } from '@moldau/broker/logger';
import type { Clock, Random } from '@moldau/runtime';

const IS_REGISTERED: Statement = { name: '', text: 'select id from broker_ids where id = $1' };

export type DecommissionResult =
  /**
   * The broker was removed. `replaced` counts the partitions in which another broker took over its replica.
   * `reduced` counts the partitions that lost a replica instead.
   */
  | { readonly outcome: 'done'; readonly replaced: number; readonly reduced: number }
  | { readonly outcome: 'running' | 'unknown' }
  /**
   * Nothing was changed. `reduced` counts the partitions for which no running broker could take over the
   * replica.
   */
  | { readonly outcome: 'too-few-brokers'; readonly reduced: number };

export interface DecommissionOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly random: Random;
  readonly brokerId: number;
  readonly reduceReplicationFactor: boolean;
}

/**
 * Removes the broker, unless the result's `outcome` says otherwise.
 *
 * @throws DatabaseError or MetadataError
 */
export async function decommission(options: DecommissionOptions): Promise<DecommissionResult> {
  const { database, brokerId, reduceReplicationFactor } = options;
  const metadata = await openPostgresMetadataStore({ ...options, logger: silentLogger(), onFatal: () => {} });
  const brokerRunningError = new Error('the broker is running');
  try {
    const isRegistered = (await database.query(IS_REGISTERED, [brokerId])).length > 0;
    const decide = (image: MetadataImage): Decision =>
      decideDecommission(image, brokerId, isRegistered, reduceReplicationFactor);
    const { response } = decide(metadata.image);
    if (response.outcome !== 'done') return response;
    return await metadata.propose(decide, async (queries) => {
      await releaseBrokerId(queries, brokerId);
      // Check the `sessions` table too. A process that is starting registers there before it appears in the
      // metadata.
      if ((await sessionsWithIds(queries, [brokerId])).length > 0) throw brokerRunningError;
    });
  } catch (error) {
    if (error === brokerRunningError) return { outcome: 'running' };
    throw error;
  } finally {
    await metadata.close();
  }
}

interface Decision {
  readonly changes: readonly MetadataChange[];
  readonly response: DecommissionResult;
}

function decideDecommission(
  image: MetadataImage,
  brokerId: number,
  isRegistered: boolean,
  mayReduce: boolean,
): Decision {
  if (image.brokers.has(brokerId)) return { changes: [], response: { outcome: 'running' } };
  const { changes } = unregisterBroker(image, brokerId);
  if (changes.length === 0 && !isRegistered) return { changes, response: { outcome: 'unknown' } };
  const replacements = replaceReplicas(image, new Set([brokerId]));
  const reduced = [...applyChanges(image, replacements).topics.values()]
    .flatMap(({ partitions }) => partitions)
    .filter(({ replicas }) => replicas.includes(brokerId)).length;
  if (reduced > 0 && (!mayReduce || image.brokers.size === 0))
    return { changes: [], response: { outcome: 'too-few-brokers', reduced } };
  return { changes, response: { outcome: 'done', replaced: replacements.length, reduced } };
}
