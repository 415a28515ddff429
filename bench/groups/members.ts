// `members.ts BROKERS GROUP TOPIC MEMBERS AT`: runs members of one consumer group.
//
// They join at the time AT (ms since the Unix epoch), so that process startup is not measured, and leave on
// SIGTERM. Each output line is a `MemberLine` in JSON.
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '@moldau/client';
import type { MemberLine } from './lines.ts';

const [brokers = '', group = '', topic = '', members = '1', at = '0'] = process.argv.slice(2);
/** The shortest pause to report: twice the interval between a partition's records. */
const TOLD_PAUSE_MS = 100;

const say = (line: MemberLine): void => void process.stdout.write(`${JSON.stringify(line)}\n`);

async function take(number: number): Promise<void> {
  const reads = new Map<number, number>();
  const changed = (): void =>
    say({ member: `${process.pid}-${number}`, at: Date.now(), partitions: [...reads.keys()] });
  const gone = (partitions: readonly { readonly partition: number }[]): void => {
    for (const { partition } of partitions) reads.delete(partition);
    changed();
  };
  const consumer = kafka.consumer({
    group,
    topics: [topic],
    protocol: 'consumer',
    onRebalance: {
      assigned(partitions) {
        for (const { partition } of partitions) reads.set(partition, Infinity);
        changed();
      },
      revoked: gone,
      lost: gone,
    },
  });
  for await (const { partition } of consumer) {
    const now = Date.now();
    const pauseMs = now - (reads.get(partition) ?? Infinity);
    if (pauseMs >= TOLD_PAUSE_MS) say({ partition, at: now, pauseMs });
    if (reads.has(partition)) reads.set(partition, now);
  }
}

const kafka = connect({ brokers: [brokers], clientId: 'bench-members' });
process.once('SIGTERM', () => void kafka.close().then(() => process.exit(0)));
await kafka.admin.cluster.describe();
await pause(Math.max(0, Number(at) - Date.now()));
await Promise.all(Array.from({ length: Number(members) }, (_, number) => take(number)));
