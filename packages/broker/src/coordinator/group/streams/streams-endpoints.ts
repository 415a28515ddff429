// Maps members' endpoints to the partitions that they host, for interactive queries. Heartbeat responses
// distribute this mapping to all members.
import type { ConfiguredTopology } from './configured-topology.ts';
import type { Endpoint, StreamsGroup, StreamsMember } from './streams-group.ts';
import { readTaskKey, type TaskRole } from './tasks.ts';

export interface EndpointTasks {
  readonly userEndpoint: Endpoint;
  readonly activePartitions: { topic: string; partitions: number[] }[];
  readonly standbyPartitions: { topic: string; partitions: number[] }[];
}

export function listEndpointTasks(group: StreamsGroup, configured: ConfiguredTopology): EndpointTasks[] {
  const members = [...group.members.values()].filter(({ userEndpoint }) => userEndpoint !== null);
  if (members.length === 0) return [];
  const topicsRead = new Map(
    group.topology?.subtopologies.map(({ subtopologyId, sourceTopics, repartitionSourceTopics }) => [
      subtopologyId,
      [...new Set([...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)])],
    ]),
  );
  return members.map((member) => ({
    userEndpoint: member.userEndpoint as Endpoint,
    activePartitions: hostedPartitions(topicsRead, configured, member, 'active'),
    standbyPartitions: hostedPartitions(topicsRead, configured, member, 'standby'),
  }));
}

/** @param topicsRead the input topics, by subtopology ID */
function hostedPartitions(
  topicsRead: ReadonlyMap<string, readonly string[]>,
  { partitions }: ConfiguredTopology,
  { assigned }: StreamsMember,
  taskRole: TaskRole,
): { topic: string; partitions: number[] }[] {
  return [...assigned].flatMap(([key, tasks]) => {
    const { role, subtopologyId } = readTaskKey(key);
    if (role !== taskRole) return [];
    const sorted = [...tasks.keys()].toSorted((a, b) => a - b);
    return (topicsRead.get(subtopologyId) ?? []).map((topic) => {
      // A topic with fewer partitions has none for the highest tasks.
      const count = partitions.get(topic) ?? 0;
      const end = sorted.findIndex((task) => task >= count);
      return { topic, partitions: sorted.slice(0, end < 0 ? undefined : end) };
    });
  });
}
