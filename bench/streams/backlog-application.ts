// Processes a backlog with sessions after a repartition, and prints its peaks as a `BacklogPeaks` in JSON.
// The argument is a `BacklogJob` as JSON.
import { setTimeout } from 'node:timers/promises';
import { connect, minutes } from '@moldau/client';
import { streams } from '@moldau/streams';
import { type BacklogJob, type BacklogPeaks, CLICKS_PER_VISIT, jsonTopic, type Visit } from './workloads.ts';

const SAMPLE_INTERVAL_MS = 50;
const GAP_MS = minutes(30);

const { broker, id, stateDirectory, clicks, records } = JSON.parse(process.argv[2]!) as BacklogJob;
await using kafka = connect({ brokers: [broker] });
await using app = streams(kafka, { id, stateDirectory });
let sessions = 0;
app
  .stream(jsonTopic<Visit>(clicks))
  .groupBy(({ visitor }) => visitor)
  // With this retention, the store has only the open sessions.
  .session({ gap: GAP_MS, grace: 0, emit: 'final', retention: GAP_MS })
  .count({ name: 'sessions' })
  .toStream()
  .peek((count) => {
    if (count !== CLICKS_PER_VISIT) throw new Error(`a session has ${count} clicks`);
    sessions++;
  });
await app.start();

const startUsage = process.cpuUsage();
let entries = 0;
let heapBytes = 0;
// Each click is also read from the repartition topic.
while (app.status.counters.processed < 2 * records || app.status.tasks.some(({ lag }) => lag > 0)) {
  await setTimeout(SAMPLE_INTERVAL_MS);
  const stored = app.status.tasks.reduce((sum, task) => sum + (task.entries['sessions'] ?? 0), 0);
  entries = Math.max(entries, stored);
  heapBytes = Math.max(heapBytes, process.memoryUsage().heapUsed);
}
const { user, system } = process.cpuUsage(startUsage);
const peaks: BacklogPeaks = {
  sessions,
  late: app.status.counters.late,
  entries,
  heapBytes,
  residentBytes: 1024 * process.resourceUsage().maxRSS,
  cpuSeconds: (user + system) / 1e6,
};
process.stdout.write(`${JSON.stringify(peaks)}\n`);
