// `workers.ts BROKERS GROUP TOPIC WORKERS JOBS[,JOBS...]`: runs the workers of one share group.
//
// Prints JOINED when all workers have an assignment, and a `JobsDone` as JSON after each job count. Jobs do
// no work.
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { JOINED, type JobsDone } from './lines.ts';

const [brokers = '', group = '', topic = '', workers = '1', jobs = '1'] = process.argv.slice(2);
const kafka = connect({ brokers: [brokers], clientId: 'bench-workers' });
const consumers = Array.from({ length: Number(workers) }, () =>
  kafka.shareConsumer({ group, topics: [topic], maxRecords: 10 }),
);
const wanted = jobs.split(',').map(Number);
let waits: number[] = [];
let begin = 0;

function done(sentAt: number): void {
  const now = Date.now();
  if (waits.length === 0) begin = now;
  waits.push(now - sentAt);
  if (waits.length < (wanted[0] ?? Infinity)) return;
  wanted.shift();
  waits.sort((one, other) => one - other);
  const at = (part: number): number => waits[Math.floor((waits.length - 1) * part)] ?? 0;
  const result: JobsDone = {
    jobs: waits.length,
    seconds: Math.max(1, now - begin) / 1000,
    p50: at(0.5),
    p99: at(0.99),
  };
  process.stdout.write(`${JSON.stringify(result)}\n`);
  waits = [];
}

for (const consumer of consumers)
  void (async () => {
    for await (const job of consumer) if (job.deliveryCount === 1) done(job.timestamp);
  })();
while (consumers.some(({ assignment }) => assignment.length === 0)) await pause(50);
process.stdout.write(`${JOINED}\n`);
