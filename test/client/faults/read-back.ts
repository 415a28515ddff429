// Reads the entire topic after the faults have stopped. Checks that each acknowledged record is stored
// exactly once, and that the records of each producer are in order within each partition.
import type { Kafka } from '@moldau/client';
import { decodeValue, type Ledger } from './ledger.ts';

export async function readBack(
  kafka: Kafka,
  topic: string,
  partitions: number,
  ledger: Ledger,
): Promise<{ readonly records: number; readonly violations: readonly string[] }> {
  const assign = Array.from({ length: partitions }, (_, partition) => ({ topic, partition }));
  await using consumer = kafka.consumer({ assign, from: 'earliest' });
  const ends = await consumer.endOffsets(assign);
  const missing = new Map(ends.filter(({ offset }) => offset > 0).map((end) => [end.partition, end.offset]));
  const last = new Map<string, number>();
  const violations: string[] = [];
  const found = ledger.withNothingSeen();
  let records = 0;
  if (missing.size > 0)
    for await (const { partition, offset, value } of consumer) {
      records += 1;
      const { producer, sequence } = decodeValue(value ?? new Uint8Array(8));
      const writer = `${partition}/${producer}`;
      const previous = last.get(writer) ?? -1;
      if (sequence <= previous)
        violations.push(
          `partition ${partition}: ${sequence} of producer ${producer} at offset ${offset} comes after ${previous}`,
        );
      last.set(writer, Math.max(previous, sequence));
      found.markSeen(producer, sequence);
      if (offset + 1 >= (missing.get(partition) ?? Infinity)) missing.delete(partition);
      if (missing.size === 0) break;
    }
  const lost = found.missing();
  if (lost.length > 0) {
    const examples = lost.slice(0, 5).map(({ producer, sequence }) => `${producer}/${sequence}`);
    violations.push(`${lost.length} acknowledged records are not in the topic: ${examples.join(', ')}`);
  }
  return { records, violations };
}
