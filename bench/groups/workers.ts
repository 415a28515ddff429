// `workers.ts BROKERS GROUP TOPIC WORKERS JOBS[,JOBS...]`: runs the workers of one share group.
//
// Prints JOINED when all workers have an assignment, and a `JobsDone` as JSON after each job count. Jobs do
// no work.
import { connect } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { percentile } from '../measurement.ts';
import { JOINED, type JobsDone } from './lines.ts';

const [brokers = '', group = '', topic = '', workers = '1', jobs = '1'] = process.argv.slice(2);
const kafka = connect({ brokers: [brokers], clientId: 'bench-workers' });
const consumers = Array.from({ length: Number(workers) }, () =>
  kafka.shareConsumer({ group, topics: [topic], maxRecords: 10 }),
);
const jobCounts = jobs.split(',').map(Number);
let latencies: number[] = [];
let begin = 0;

function onJob(sentAt: number): void {
  const now = Date.now();
  if (latencies.length === 0) begin = now;
  latencies.push(now - sentAt);
  if (latencies.length < (jobCounts[0] ?? Infinity)) return;
  jobCounts.shift();
  const result: JobsDone = {
    jobs: latencies.length,
    seconds: Math.max(1, now - begin) / 1000,
    p50: percentile(latencies, 0.5),
    p99: percentile(latencies, 0.99),
  };
  process.stdout.write(`${JSON.stringify(result)}\n`);
  latencies = [];
}

for (const consumer of consumers)
  void (async () => {
    for await (const job of consumer) if (job.deliveryCount === 1) onJob(job.timestamp);
  })();
await waitUntil(() => consumers.every(({ assignment }) => assignment.length > 0), { intervalMs: 50 });
process.stdout.write(`${JOINED}\n`);
