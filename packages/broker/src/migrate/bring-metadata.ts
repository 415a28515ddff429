// The metadata of one cluster as changes that make them those of another, in two steps: the logs need topics, and the rest comes when they are whole.
//
//   topics            with their ids and epochs, without leaders: who leads is decided by the brokers that start
//   ... the logs are copied, and checked ...
//   all the rest      settings, access rules, quotas, users, producer ids, and last the cluster's id
//
// Must stay true: a cluster that has topics and no id is one into which a migration has not ended: no broker starts with it.
import type { ConfigResource, MetadataChange } from '../image/change.ts';
import type { ConfigOverrides, MetadataImage, PartitionImage } from '../image/image.ts';

const NO_LEADER = -1;

/** What is missing in the target: topics, or, when the source was in use since they were made, newer epochs. */
export function topicsToBring(image: MetadataImage, target: MetadataImage): MetadataChange[] {
  return [...image.topics.values()].flatMap(({ name, id, internal, partitions }): MetadataChange[] => {
    const states = partitions.map(withoutLeader);
    const there = target.topics.get(name);
    if (there === undefined)
      return [{ kind: 'topic-created', name, id, internal, partitions: states, configs: {} }];
    return states.flatMap((state, partition) =>
      state.leaderEpoch === there.partitions[partition]?.leaderEpoch
        ? []
        : [{ kind: 'partition-changed', topic: name, partition, state }],
    );
  });
}

/** Keeps the replicas, and so the replication factor. Ids that the target lacks are replaced later. */
function withoutLeader({ leaderEpoch, replicas }: PartitionImage): PartitionImage {
  return { leader: NO_LEADER, leaderEpoch, replicas, isr: [] };
}

/** Everything but the topics. */
export function restToBring(image: MetadataImage, target: MetadataImage): MetadataChange[] {
  const levels = new Map([
    ...Array.from(target.features.keys(), (name) => [name, 0] as const),
    ...image.features,
  ]);
  const changes: MetadataChange[] = [
    ...configsToBring('topic', image.topicConfigs),
    ...configsToBring('broker', image.brokerConfigs),
    ...configsToBring('group', image.groupConfigs),
    ...configsToBring('client-metrics', image.clientMetricsConfigs),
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

function configsToBring(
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
