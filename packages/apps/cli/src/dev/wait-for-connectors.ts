// Waits for connectors to start. `moldau apply` returns as soon as their configs are stored.

import { setTimeout as delay } from 'node:timers/promises';
import type { WorkerClient } from '../connect/worker-client.ts';

const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 200;

interface State {
  readonly state: string;
  readonly condition?: string;
}

type Statuses = Record<string, { readonly status?: { connector: State; tasks: readonly State[] } }>;

/** Returns a sentence for each connector that does not run. */
export async function waitForConnectors(
  worker: WorkerClient,
  names: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    // The worker can be restarting.
    const statuses = (await worker.call('GET', '/connectors?expand=status').catch(() => ({}))) as Statuses;
    const states = names.map((name) => ({ name, state: describeState(statuses[name]?.status) }));
    if (states.every(({ state }) => state !== 'starting') || performance.now() >= deadline)
      return states
        .filter(({ state }) => state !== 'running')
        .map(({ name, state }) => `Connector ${name}: ${state}. The console shows the details.`);
    await delay(POLL_INTERVAL_MS, undefined, { signal });
  }
}

function describeState(status: Statuses[string]['status']): string {
  if (status === undefined) return 'starting';
  const state = [status.connector, ...status.tasks]
    .map((each) => each.condition ?? each.state.toLowerCase())
    .find((each) => each !== 'running');
  if (state === undefined) return status.tasks.length === 0 ? 'starting' : 'running';
  return state === 'unassigned' || state === 'restarting' ? 'starting' : state;
}
