// Makes a partition look offline. The in-process brokers start and stop together, so they never have one.
import type { TestContext } from 'node:test';
import type { Kafka } from '@moldau/client';

interface Topics {
  readonly topics?: { name?: string; partitions?: { partitionIndex: number; leaderId?: number }[] }[];
}

/** Until the test ends, every client receives metadata in which the partition has no leader. */
export function removeLeader(t: TestContext, kafka: Kafka, topic: string, partition: number): void {
  type Request = (...args: unknown[]) => Promise<{ message: Topics }>;
  const prototype = Object.getPrototypeOf(kafka.cluster) as { request: Request };
  const { request } = prototype;
  t.mock.method(prototype, 'request', async function (this: unknown, ...args: unknown[]) {
    const response = await request.apply(this, args);
    for (const found of response.message.topics?.find(({ name }) => name === topic)?.partitions ?? [])
      if (found.partitionIndex === partition && 'leaderId' in found) found.leaderId = -1;
    return response;
  });
}
