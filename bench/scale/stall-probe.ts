// Loaded into the broker with `--import`. On SIGUSR2, it prints the longest event-loop stall since the
// previous signal. A stall is the main thread's CPU time between two ticks of a 1 ms timer, which
// excludes the time for which other processes had the core.
const threadMs = (): number => {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
};

let lastMs = threadMs();
let longestMs = 0;
let reports = 0;

setInterval(() => {
  const nowMs = threadMs();
  longestMs = Math.max(longestMs, nowMs - lastMs);
  lastMs = nowMs;
}, 1).unref();

process.on('SIGUSR2', () => {
  process.stderr.write(`stall ${++reports} ${longestMs.toFixed(1)} ms\n`);
  longestMs = 0;
});
