// Moves a partition's leadership, like ElectLeaders or a reassignment. Brokers in one process share their
// storage, so any of them can lead.
import assert from 'node:assert/strict';
import type { Broker } from '@moldau/broker';
import { MoldauError } from '@moldau/primitives';

/**
 * @param to the id of the new leader (default: the broker that follows the current leader in `brokers`)
 * @returns the id of the new leader
 */
export async function moveLeader(
  brokers: readonly Broker[],
  topic: string,
  partition: number,
  to: number | undefined,
): Promise<number> {
  const [first] = brokers;
  assert(first !== undefined);
  const leader = await first.context.metadata.propose((image) => {
    const before = image.topics.get(topic)?.partitions[partition];
    if (before === undefined)
      throw new MoldauError('INVALID_ARGUMENT', `there is no partition ${topic}-${partition}`);
    const currentIndex = brokers.findIndex((broker) => broker.id === before.leader);
    const next = to ?? (brokers[(currentIndex + 1) % brokers.length] as Broker).id;
    if (!brokers.some((broker) => broker.id === next))
      throw new MoldauError('INVALID_ARGUMENT', `there is no broker ${next}`);
    const withLeader = (ids: readonly number[]): number[] => (ids.includes(next) ? [...ids] : [next, ...ids]);
    const state = {
      leader: next,
      leaderEpoch: before.leaderEpoch + 1,
      replicas: withLeader(before.replicas),
      isr: withLeader(before.isr),
    };
    return { changes: [{ kind: 'partition-changed', topic, partition, state }], response: next };
  });
  return leader;
}
