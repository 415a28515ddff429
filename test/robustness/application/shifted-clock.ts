// Shifts the time of a process that preloads this file with `node --import`. The file that CLOCK_SHIFT_FILE
// names holds the shift in ms, and SIGUSR2 makes the process read it again.
//
// Invariant: the wall clock, the monotonic clock and the timers move together. A broker therefore sees time
// that has passed, and not a clock that is wrong.
import childProcess, { type ChildProcess, type ForkOptions } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { flushCompileCache, syncBuiltinESMExports } from 'node:module';
import { pathToFileURL } from 'node:url';
import type * as Runtime from '@moldau/runtime/node';

const readShiftMs = (): number => Number(readFileSync(process.env['CLOCK_SHIFT_FILE']!, 'utf8'));
const initialShiftMs = readShiftMs();
let shiftMs = initialShiftMs;

const realNow = Date.now;
const realMonotonic = performance.now.bind(performance);
Date.now = () => realNow() + shiftMs;
performance.now = () => realMonotonic() + shiftMs - initialShiftMs;

// The release build has a class of its own. A program of the suite always uses that of the sources.
const clockFile = process.argv[1]?.endsWith('.js') ? process.env['CLOCK_CHUNK'] : undefined;
const { NodeClock } = (await import(
  clockFile === undefined ? '@moldau/runtime/node' : pathToFileURL(clockFile).href
)) as typeof Runtime;

/** Each function sets one pending timer again. */
const pending = new Set<() => void>();
// oxlint-disable-next-line typescript/unbound-method -- it is called with the clock below
const { setTimer } = NodeClock.prototype;
NodeClock.prototype.setTimer = function (delayMs, callback) {
  const dueMs = performance.now() + delayMs;
  const fire = (): void => {
    pending.delete(reset);
    callback();
  };
  let timer = setTimer.call(this, delayMs, fire);
  const reset = (): void => {
    timer.cancel();
    timer = setTimer.call(this, dueMs - performance.now(), fire);
  };
  pending.add(reset);
  return {
    cancel() {
      pending.delete(reset);
      timer.cancel();
    },
  };
};

// The built-in worker inherits neither the flags nor the environment of its broker.
let worker: ChildProcess | undefined;
childProcess.fork = new Proxy(childProcess.fork, {
  apply(fork, _, args: [string, ForkOptions]) {
    const [program, options] = args;
    if (!program.includes('connect-process')) return fork(...args);
    const execArgv = [...options.execArgv!, '--import', import.meta.url];
    const { CLOCK_SHIFT_FILE, CLOCK_CHUNK } = process.env;
    const env = { ...options.env, CLOCK_SHIFT_FILE, CLOCK_CHUNK };
    return (worker = fork(program, { ...options, execArgv, env }));
  },
});
syncBuiltinESMExports();

process.on('SIGUSR2', () => {
  worker?.kill('SIGUSR2');
  shiftMs = readShiftMs();
  for (const reset of pending) reset();
});

// Node.js writes its compile cache at the exit, but the suite kills its processes.
setInterval(flushCompileCache, 2000).unref();
