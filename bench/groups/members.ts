// `members.ts BROKERS GROUP TOPIC MEMBERS AT`: runs members of one consumer group.
//
// They join at the time AT (ms since the Unix epoch), so that process startup is not measured, and leave on
// SIGTERM. Each output line is a `MemberLine` in JSON.
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '@moldau/client';
import type { MemberLine } from './lines.ts';

const [brokers = '', group = '', topic = '', members = '1', at = '0'] = process.argv.slice(2);
/** The shortest pause to report: twice the interval between a partition's records. */
const MIN_REPORTED_PAUSE_MS = 100;

const print = (line: MemberLine): void => void process.stdout.write(`${JSON.stringify(line)}\n`);

async function runMember(number: number): Promise<void> {
  const lastRecordAt = new Map<number, number>();
  const reportAssignment = (): void =>
    print({ member: `${process.pid}-${number}`, at: Date.now(), partitions: [...lastRecordAt.keys()] });
  const onRemoved = (partitions: readonly { readonly partition: number }[]): void => {
    for (const { partition } of partitions) lastRecordAt.delete(partition);
    reportAssignment();
  };
  const consumer = kafka.consumer({
    group,
    topics: [topic],
    protocol: 'consumer',
    onRebalance: {
      assigned(partitions) {
        for (const { partition } of partitions) lastRecordAt.set(partition, Infinity);
        reportAssignment();
      },
      revoked: onRemoved,
      lost: onRemoved,
    },
  });
  for await (const { partition } of consumer) {
    const now = Date.now();
    const pauseMs = now - (lastRecordAt.get(partition) ?? Infinity);
    if (pauseMs >= MIN_REPORTED_PAUSE_MS) print({ partition, at: now, pauseMs });
    if (lastRecordAt.has(partition)) lastRecordAt.set(partition, now);
  }
}

const kafka = connect({ brokers: [brokers], clientId: 'bench-members' });
process.once('SIGTERM', () => void kafka.close().then(() => process.exit(0)));
await kafka.admin.cluster.describe();
await pause(Math.max(0, Number(at) - Date.now()));
await Promise.all(Array.from({ length: Number(members) }, (_, number) => runMember(number)));
