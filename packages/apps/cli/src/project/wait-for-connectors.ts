// Waits until the connectors of a project have started. A worker accepts a config before it runs it.
//
// Invariant: a connector that has not started is never a success, even if an earlier apply has changed it.
// Otherwise a retry, as by the Job of the Helm chart, would find no change and hide the failure.

import type { Target } from '@moldau/project';

const POLL_INTERVAL_MS = 250;
/**
 * How many equal results a changed connector needs. A sink can fail just after it has opened, and a worker of
 * Kafka Connect briefly reports the status of the previous config.
 */
const SETTLE_POLLS = 5;

interface State {
  readonly state: string;
  readonly worker_id: string;
  readonly trace?: string;
  readonly condition?: string;
  readonly starting?: boolean;
}

interface Status {
  readonly connector: State;
  readonly tasks: readonly State[];
}

export interface Outcome {
  readonly name: string;
  /** A `stalled` connector has started, and retries an error. */
  readonly state: 'running' | 'paused' | 'stopped' | 'stalled' | 'starting' | 'failed';
  readonly reason?: string | undefined;
}

interface WaitOptions {
  readonly worker: Awaited<ReturnType<Target['connect']>>;
  readonly names: readonly string[];
  readonly changed: ReadonlySet<string>;
  readonly timeoutMs: number;
  readonly monotonic: () => number;
  readonly sleep: (ms: number) => Promise<void>;
  /** Called when a starting connector has a new reason for its delay. */
  readonly onDelay: (outcome: Outcome) => void;
}

/** Returns the outcome of each connector. It is `starting` only if the time has run out. */
export async function waitForConnectors(options: WaitOptions): Promise<Outcome[]> {
  const { worker, names, changed, timeoutMs, monotonic, sleep, onDelay } = options;
  const deadline = monotonic() + timeoutMs;
  const latest = new Map<string, { readonly outcome: Outcome; readonly polls: number }>();
  const pending = new Set(names);
  for (;;) {
    for (const name of pending) {
      const outcome = await readOutcome(worker, name);
      const { state, reason } = outcome;
      const previous = latest.get(name);
      const polls = previous?.outcome.state === state ? previous.polls + 1 : 1;
      latest.set(name, { outcome, polls });
      if (state === 'starting' && reason !== undefined && reason !== previous?.outcome.reason)
        onDelay(outcome);
      if (state !== 'starting' && (polls >= SETTLE_POLLS || !changed.has(name))) pending.delete(name);
    }
    if (pending.size === 0 || monotonic() >= deadline)
      return Array.from(latest.values(), ({ outcome }) => outcome);
    await sleep(POLL_INTERVAL_MS);
  }
}

async function readOutcome(worker: WaitOptions['worker'], name: string): Promise<Outcome> {
  try {
    const status = await worker.call('GET', `/connectors/${encodeURIComponent(name)}/status?refresh=true`);
    return { name, ...assess(status as Status) };
  } catch (error) {
    // A new connector has no status yet, and the worker can be restarting.
    const { status, message } = error as Error & { status?: number };
    return { name, state: 'starting', reason: status === 404 ? undefined : message };
  }
}

function assess({ connector, tasks }: Status): Omit<Outcome, 'name'> {
  if (connector.state === 'PAUSED') return { state: 'paused' };
  if (connector.state === 'STOPPED') return { state: 'stopped' };
  const all = [connector, ...tasks];
  const failed = all.filter(({ state }) => state === 'FAILED');
  if (failed.length > 0) return { state: 'failed', reason: findReason(failed) };
  const starting = all.filter((each) => each.state !== 'RUNNING' || each.starting === true);
  if (starting.length > 0 || tasks.length === 0) return { state: 'starting', reason: findReason(starting) };
  const stalled = all.filter(({ condition }) => condition === 'stalled');
  return stalled.length > 0 ? { state: 'stalled', reason: findReason(stalled) } : { state: 'running' };
}

/** Returns the first error, without its stack trace. */
function findReason(states: readonly State[]): string | undefined {
  const found = states.find(({ trace }) => trace !== undefined);
  return found && `${found.trace!.split(/\n\s+at /, 1)[0]} (worker ${found.worker_id})`;
}
