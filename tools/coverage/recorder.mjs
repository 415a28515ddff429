// Records which functions a Node.js process or thread calls. measurement.ts loads it through NODE_OPTIONS.
//
// NODE_V8_COVERAGE would be simpler. But it counts every block, which needs the compile cache to be off. This
// file asks V8 for one bit for each function instead, and appends the new ones to a file every few seconds.
//
//   {"functions":{"file:///.../wal.ts":[[120,"append"]]}}
//   {"functions":{},"hasExited":true}
//
// It is plain JavaScript, because the type stripper would cost each process 20 MB.
//
// Invariants:
// - No failure of the recorder reaches the program.
// - It prints nothing, and does not keep the process alive.
const fs = process.getBuiltinModule('node:fs');
const { join, sep } = process.getBuiltinModule('node:path');

const INTERVAL_MS = 1000;
/** The pause after a sample, as a multiple of its duration. Samples then take about 1% of a core. */
const PAUSE_FACTOR = 100;
const MAX_INTERVAL_MS = 10_000;

const parameters = new URL(import.meta.url).searchParams;
// Tests replace these.
const { appendFileSync } = fs;
const { setTimeout } = globalThis;
const now = performance.now.bind(performance);

const program = fs.existsSync(process.argv[1] ?? '') ? fs.realpathSync(process.argv[1]) : '';
// An installed program, such as npm or Jest, calls none of the checkout's functions.
const isInstalled = program.includes(`${sep}node_modules${sep}`);
// V8 has one set of counters, and a process with NODE_V8_COVERAGE needs them for itself.
if (process.env.MOLDAU_COVERAGE !== 'off' && !process.env.NODE_V8_COVERAGE && !isInstalled)
  recordFunctions(join(parameters.get('directory'), `${process.pid}-${Math.random()}.jsonl`));

function recordFunctions(file) {
  const session = new (process.getBuiltinModule('node:inspector').Session)();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: false, detailed: false });
  // A session of the same thread calls back synchronously. V8 reports each function once.
  const sample = (hasExited) =>
    session.post('Profiler.takePreciseCoverage', (_error, coverage) => {
      try {
        const functions = Object.fromEntries(coverage.result.flatMap(toCalledFunctions));
        if (hasExited || Object.keys(functions).length > 0)
          appendFileSync(file, `${JSON.stringify({ functions, hasExited })}\n`);
      } catch {
        // The process may run as another user, or have no file descriptors left.
      }
    });
  // A sample at exit is not enough: V8 does not inline a function until it has reported it.
  const repeat = () => {
    const startMs = now();
    sample(false);
    const pauseMs = Math.max(INTERVAL_MS, PAUSE_FACTOR * (now() - startMs));
    setTimeout(repeat, Math.min(pauseMs, MAX_INTERVAL_MS)).unref();
  };
  setTimeout(repeat, INTERVAL_MS).unref();
  process.on('exit', () => {
    sample(true);
    session.disconnect();
  });
}

function toCalledFunctions({ url, functions }) {
  if (url.startsWith('node:') || url.includes('/node_modules/')) return [];
  const called = functions
    .filter(({ functionName, ranges }) => functionName !== '' && ranges[0].count > 0)
    .map(({ functionName, ranges }) => [ranges[0].startOffset, functionName]);
  return called.length === 0 ? [] : [[url, called]];
}
