// Replaces real time in the processes of the quick tier, so that no timeout expires because the machine is
// slow. It covers the product, its libraries and the Node.js programs that a test starts.
//
// Time advances in ticks, and a tick needs a turn of the event loop. In an idle process, time passes as
// usual. While the process computes, waits for a core or a disk, or is stopped, time stands still.
//
//   real time   0    10    20 ... stopped ... 60,020    60,030
//   test time   0    10    20                     30        40
//
// Invariants:
// - Time never decreases, and one turn of the event loop adds at most TICK_MS.
// - `Date.now()`, `performance.now()`, `setTimeout()` and `AbortSignal.timeout()` use the same time.
// - Timers with the same delay fire in the order in which they were started, as in Node.js.
import { subscribe } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import { Server, setDefaultAutoSelectFamilyAttemptTimeout, Socket } from 'node:net';

const TICK_MS = 10;
/** A socket timeout below this is the subject of a test. */
const MIN_DISABLED_TIMEOUT_MS = 1000;
const MAX_TIMEOUT_MS = 0x7fffffff;

const real = { monotonic: performance.now.bind(performance), wall: Date.now, setTimeout };
let lastTick = { realMs: real.monotonic(), testMs: real.monotonic() };
let wallOriginMs = real.wall() - now();
/** The delay of each timer that has expired only in real time, in the order of that expiry. */
const postponed = new Map<NodeJS.Timeout, number>();

setInterval(tick, TICK_MS / 2).unref();
performance.now = now;
Date.now = () => Math.floor(wallOriginMs + now());
// Each file starts at the real date, whatever ran before it.
subscribe('moldau:test-file', () => void (wallOriginMs = Math.max(wallOriginMs, real.wall() - now())));
globalThis.setTimeout = Object.assign(setTestTimeout, real.setTimeout);
AbortSignal.timeout = createTimeoutSignal;
disableSocketTimeouts();
Server.prototype.emit = function (event: string, ...args: unknown[]) {
  const hadListeners = EventEmitter.prototype.emit.call(this, event, ...args);
  if (event === 'listening') extendHttpTimeouts(this);
  return hadListeners;
};

function now(realMs = real.monotonic()): number {
  return lastTick.testMs + Math.min(realMs - lastTick.realMs, TICK_MS);
}

function tick(): void {
  // A pending file system request means that the process waits for a disk.
  if (process.getActiveResourcesInfo().some((kind) => kind.startsWith('FSReq'))) return;
  const realMs = real.monotonic();
  lastTick = { realMs, testMs: now(realMs) };
}

/** Returns a real timer, which restarts itself for as long as it is early in test time. */
function setTestTimeout(
  callback: (...args: unknown[]) => void,
  delayMs = 1,
  ...args: unknown[]
): NodeJS.Timeout {
  let startedAtMs = now();
  const timer = real.setTimeout(() => {
    const remainingMs = startedAtMs + delayMs - now();
    if (remainingMs > 1 || hasPredecessor(timer, delayMs)) {
      postponed.set(timer, delayMs);
      restart(remainingMs);
    } else {
      postponed.delete(timer);
      callback.apply(timer, args);
    }
  }, delayMs);
  const refresh = timer.refresh.bind(timer);
  const restart = (ms: number): NodeJS.Timeout => {
    // Node.js has no public way to change a timer's delay.
    if (!isCleared(timer)) Reflect.set(timer, '_idleTimeout', Math.max(1, ms));
    return refresh();
  };
  timer.refresh = () => {
    startedAtMs = now();
    postponed.delete(timer);
    return restart(delayMs);
  };
  return timer;
}

function hasPredecessor(timer: NodeJS.Timeout, delayMs: number): boolean {
  for (const [other, otherDelayMs] of postponed) {
    if (other === timer) return false;
    if (isCleared(other)) postponed.delete(other);
    else if (otherDelayMs === delayMs) return true;
  }
  return false;
}

function isCleared(timer: NodeJS.Timeout): boolean {
  return Reflect.get(timer, '_idleTimeout') === -1;
}

function createTimeoutSignal(delayMs: number): AbortSignal {
  const controller = new AbortController();
  const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  setTestTimeout(() => controller.abort(reason), delayMs).unref();
  return controller.signal;
}

/** Node.js measures the timeouts of sockets with a clock that cannot be replaced. */
function disableSocketTimeouts(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(MAX_TIMEOUT_MS);
  const setSocketTimeout = Reflect.get(Socket.prototype, 'setTimeout');
  Socket.prototype.setTimeout = function (timeoutMs, callback) {
    setSocketTimeout.call(this, timeoutMs < MIN_DISABLED_TIMEOUT_MS ? timeoutMs : MAX_TIMEOUT_MS, callback);
    return Object.assign(this, { timeout: timeoutMs });
  };
}

/** Adds the time for which the clock has stood still to `headersTimeout` and `requestTimeout`. */
function extendHttpTimeouts(server: Server): void {
  const key = Object.getOwnPropertySymbols(server).find(
    ({ description }) => description === 'http.server.connections',
  );
  if (key === undefined) return;
  const connections = Reflect.get(server, key) as { expired(...timeoutsMs: number[]): unknown };
  const expired = connections.expired.bind(connections);
  const initialLagMs = real.monotonic() - now();
  connections.expired = (...timeoutsMs) => {
    const lagMs = Math.ceil(real.monotonic() - now() - initialLagMs);
    return expired(...timeoutsMs.map((ms) => (ms === 0 ? 0 : ms + Math.max(0, lagMs))));
  };
}
