// Replays a log of version 1 or 2, as far as the final changes depend on it.
import type { Change, Mirror, MirroredTopic, Partition, Snapshot } from './stored-metadata.ts';

export interface Summary {
  readonly partitions: Map<string, Partition[]>;
  readonly mirrors: Map<string, Mirror>;
  readonly mirroredTopics: Map<string, MirroredTopic>;
  /** The standbys that follow this node, by id. */
  readonly standbys: Map<string, unknown>;
  /** The users, by the key of each of their credentials. */
  readonly users: Map<string, string>;
  /** The values of `moldau.drill` by broker id. The cluster-wide one has the empty id. */
  readonly drillConfigs: Map<string, string>;
  ownerEpoch: number;
}

export function summarize(snapshot: Snapshot | undefined, changes: readonly Change[]): Summary {
  const summary: Summary = {
    partitions: new Map(
      snapshot?.topics.map(({ name, partitions }) => [
        name,
        partitions.map(([leader, leaderEpoch, replicas, isr = replicas]) => ({
          leader,
          leaderEpoch,
          replicas,
          isr,
        })),
      ]),
    ),
    mirrors: new Map(snapshot?.mirrors?.map((mirror) => [mirror.name, mirror])),
    mirroredTopics: new Map(snapshot?.mirroredTopics),
    standbys: new Map(snapshot?.standbys),
    users: new Map(),
    drillConfigs: new Map(),
    ownerEpoch: snapshot?.ownerEpoch ?? 0,
  };
  apply(summary, { kind: 'scram-credentials-changed', added: snapshot?.scramCredentials ?? [], removed: [] });
  for (const [name, configs] of Object.entries(snapshot?.configs.broker ?? {}))
    apply(summary, { kind: 'configs-changed', resource: 'broker', name, configs });
  for (const change of changes) apply(summary, change);
  return summary;
}

function apply(summary: Summary, change: Change): void {
  switch (change.kind) {
    case 'topic-created':
      summary.partitions.set(change.name, [...change.partitions]);
      break;
    case 'topic-deleted':
      summary.partitions.delete(change.name);
      summary.mirroredTopics.delete(change.name);
      break;
    case 'partitions-added':
      summary.partitions.set(change.topic, summary.partitions.get(change.topic)!.concat(change.partitions));
      break;
    case 'partition-changed':
      summary.partitions.get(change.topic)![change.partition] = change.state;
      break;
    case 'configs-changed': {
      const value = change.configs['moldau.drill'];
      if (change.resource === 'broker' && value !== undefined)
        update(summary.drillConfigs, [[change.name, value]]);
      break;
    }
    case 'scram-credentials-changed':
      for (const key of change.removed) summary.users.delete(key);
      for (const { user, mechanism } of change.added) summary.users.set(`${mechanism} ${user}`, user);
      break;
    case 'mirrors-changed':
      update(summary.mirrors, change.mirrors);
      update(summary.mirroredTopics, change.topics);
      update(summary.standbys, change.standbys);
      break;
    case 'owner-changed':
      summary.ownerEpoch = change.epoch;
  }
}

function update<Value>(
  map: Map<string, Value>,
  entries: readonly (readonly [string, Value | null])[] = [],
): void {
  for (const [key, value] of entries)
    if (value === null) map.delete(key);
    else map.set(key, value);
}
