// Resets connections during a request, immediately after it, or while responses are in flight. The broker
// must release all their resources.
import { poll } from '@moldau/runtime/test-support';
import { RawConnection } from '../../../harness/raw-connection.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import type { Attack, AttackHarness } from '../harness.ts';
import { plausibleRequest } from '../plausible-requests.ts';
import { openFiles } from '../../../harness/process-tree.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { listArrays } from '../request-shape.ts';

const CONCURRENCY = 20;
const ROUNDS = 5;
const MAX_ELEMENTS = 3000;
/** Allowance for segments and other files that the broker opens in the meantime. */
const OTHER_FILES = 100;

export const abruptDisconnects: Attack = {
  name: 'abrupt-disconnects',
  weight: 1,
  short: 1,
  async run(harness) {
    let connections = 0;
    for (; !harness.exhausted; connections += ROUNDS * CONCURRENCY)
      await harness.attempt(() => disconnectMany(harness));
    return `${connections} connections`;
  },
};

async function disconnectMany(harness: AttackHarness): Promise<void> {
  const { pid } = harness.broker;
  const before = openFiles(pid);
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(Array.from({ length: CONCURRENCY }, () => sendAndReset(harness)));
  }
  const leaked = (): number => openFiles(pid) - before - OTHER_FILES;
  await poll(() => leaked() <= 0, { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 100 });
  const label = { api: 'all', where: 'abrupt disconnects' };
  if (leaked() > 0) {
    const detail = `${before} open files before, ${openFiles(pid)} after`;
    harness.findings.add({ ...label, kind: 'leaked file descriptors', detail });
  }
  await harness.checkHealth(label);
}

async function sendAndReset(harness: AttackHarness): Promise<void> {
  const { random } = harness;
  const api = harness.apis[random(harness.apis.length)] as (typeof harness.apis)[0];
  const version = api.request.versions[random(api.request.versions.length)] as number;
  const arrays = listArrays(api.request.message, version);
  const array = arrays[random(arrays.length)];
  const frame = plausibleRequest(harness, { api, version, array, count: random(MAX_ELEMENTS) });
  const connection = await RawConnection.open(harness.broker.port);
  await connection.send(random(2) === 0 ? frame : frame.subarray(0, random(frame.length)));
  if (random(2) === 0) await stimulusDelay(random(20));
  connection.reset();
}
