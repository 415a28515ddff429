// Runs inside the broker under attack, and measures the CPU time of its event loop turns. Unlike a latency,
// that does not grow when the machine is busy.
//
// A timer can only fire between two turns, so the CPU time between two ticks is at least that of the longest
// turn, and at most one interval more. The larger values go to the file MOLDAU_TURNS_FILE, one per line.
import { appendFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const INTERVAL_MS = 10;
const MIN_REPORTED_MS = 20;

const file = process.env.MOLDAU_TURNS_FILE;
// The broker's child processes inherit this module, and must not report.
delete process.env.MOLDAU_TURNS_FILE;

function cpuMs() {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

let previousMs = cpuMs();

function tick() {
  const turnMs = cpuMs() - previousMs;
  previousMs += turnMs;
  if (turnMs >= MIN_REPORTED_MS) appendFileSync(file, `${turnMs}\n`);
}

if (isMainThread && file !== undefined) setInterval(tick, INTERVAL_MS).unref();
