// Copies the metadata in two steps around the logs.
//
// 1. Topics are created first, with their IDs and epochs but without leaders. Brokers assign leaders at
//    startup.
// 2. After the logs are copied and verified, the configs, ACLs, quotas, users and producer IDs follow. The
//    cluster ID is last.
//
// Invariants: topics without a cluster ID indicate an unfinished migration, and no broker starts on such a
// target.
import type { ConfigResource, MetadataChange } from '../image/change.ts';
import type { ConfigOverrides, MetadataImage, PartitionImage } from '../image/image.ts';

const NO_LEADER = -1;

/**
 * Returns changes that create the missing topics, or that update epochs if the source has been used since an
 * earlier attempt.
 */
export function topicChanges(image: MetadataImage, target: MetadataImage): MetadataChange[] {
  return [...image.topics.values()].flatMap(({ name, id, internal, partitions }): MetadataChange[] => {
    const states = partitions.map(withoutLeader);
    const existing = target.topics.get(name);
    if (existing === undefined)
      return [{ kind: 'topic-created', name, id, internal, partitions: states, configs: {} }];
    return states.flatMap((state, partition) =>
      state.leaderEpoch === existing.partitions[partition]?.leaderEpoch
        ? []
        : [{ kind: 'partition-changed', topic: name, partition, state }],
    );
  });
}

/** Keeps the replicas, and so the replication factor. Broker IDs that the target lacks are replaced later. */
function withoutLeader({ leaderEpoch, replicas }: PartitionImage): PartitionImage {
  return { leader: NO_LEADER, leaderEpoch, replicas, isr: [] };
}

/** Returns the changes for everything except topics. */
export function remainingMetadataChanges(image: MetadataImage, target: MetadataImage): MetadataChange[] {
  const levels = new Map([
    ...Array.from(target.features.keys(), (name) => [name, 0] as const),
    ...image.features,
  ]);
  const changes: MetadataChange[] = [
    ...configChanges('topic', image.topicConfigs),
    ...configChanges('broker', image.brokerConfigs),
    ...configChanges('group', image.groupConfigs),
    ...configChanges('client-metrics', image.clientMetricsConfigs),
    { kind: 'features-changed', levels: Object.fromEntries(levels) },
    ...Array.from(image.clientQuotas.values(), ({ entity, values }) => ({
      kind: 'client-quotas-changed' as const,
      entity,
      values: Object.fromEntries(values),
    })),
    { kind: 'acls-changed', added: [...image.acls.values()], removed: [] },
    { kind: 'scram-credentials-changed', added: [...image.scramCredentials.values()], removed: [] },
    { kind: 'delegation-tokens-changed', added: [...image.delegationTokens.values()], removed: [] },
  ];
  if (image.nextProducerId > target.nextProducerId)
    changes.push({ kind: 'producer-ids-allocated', next: image.nextProducerId });
  changes.push({ kind: 'cluster-created', clusterId: image.clusterId });
  return changes;
}

function configChanges(
  resource: ConfigResource,
  all: ReadonlyMap<string, ConfigOverrides>,
): MetadataChange[] {
  return Array.from(all, ([name, configs]) => ({
    kind: 'configs-changed',
    resource,
    name,
    configs: Object.fromEntries(configs),
  }));
}
