// Tier: slow, because it simulates millions of requests.
//
// Simulates a shop's week under attack. The budget and the identification of clients are the real ones, with
// the default configs. The brokers are a model: a topic that keeps seven days, and an archive that keeps all.
// Nothing is compressed, and an honest visitor never retries.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { days, minutes } from '@moldau/primitives';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { ByteBudget, type Storage } from './byte-budget.ts';
import { Clients } from './clients.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const STEP_MS = minutes(10);
/** The eighth day shows that the start of retention changes nothing. */
const STEPS = days(8) / STEP_MS;
const RETAINED_STEPS = days(7) / STEP_MS;
const HOSTILE_ADDRESSES = 100;
const CLICK_BYTES = 600;
/** 144,000 clicks per day. */
const CLICKS_PER_STEP = 1000;
const CLICKS_PER_VISIT = 10;
const PROXY = { remoteAddress: '10.0.0.1' };

interface Deployment {
  readonly name: string;
  /** The most that the topic and the archive may take together. */
  readonly maxBytes: number;
  readonly archives: boolean;
  readonly disks: (usedBytes: number) => Storage['disks'];
}

const DEPLOYMENTS: readonly Deployment[] = [
  {
    name: 'a disk of 20 GiB with an archive',
    // The reserve begins at 16 GiB.
    maxBytes: 12 * GIB,
    archives: true,
    disks: (usedBytes) => [{ totalBytes: 20 * GIB, usableBytes: 20 * GIB - usedBytes }],
  },
  { name: 'a cluster', maxBytes: 3 * GIB, archives: false, disks: () => [] },
];

/** Returns whether an address sends in this step. It then sends until even one click is refused. */
const ATTACKS: Readonly<Record<string, (address: number, step: number) => boolean>> = {
  'never pause': () => true,
  'take turns': (address, step) => Math.floor((step / STEPS) * HOSTILE_ADDRESSES) === address,
  'return after each day': (_, step) => step % (days(1) / STEP_MS) === 0,
};

for (const deployment of DEPLOYMENTS)
  for (const [attack, isSending] of Object.entries(ATTACKS))
    test(`stores 99.9% of the honest clicks on ${deployment.name}, if 100 hostile addresses ${attack}`, async (t) => {
      const { honest, peakBytes, hostileBytes } = await simulateWeek(deployment, isSending);
      t.diagnostic(`${honest.stored} of ${honest.sent} clicks, at most ${Math.round(peakBytes / MIB)} MiB`);
      assert.ok(honest.stored >= 0.999 * honest.sent, `${honest.stored} of ${honest.sent}`);
      assert.ok(peakBytes < deployment.maxBytes, `${peakBytes} bytes are in use`);
      assert.ok(hostileBytes > 0.5 * GIB, 'the attack has not happened');
    });

async function simulateWeek({ archives, disks }: Deployment, isSending: (typeof ATTACKS)[string]) {
  const clock = new SimulatedClock();
  const log = (): void => {};
  const clients = new Clients([PROXY.remoteAddress], clock, { info: log, warn: log, error: log });
  const identify = (address: string): string => clients.identify(PROXY, { 'x-forwarded-for': address }).id;
  const bytesByStep: number[] = [];
  const totals = { topicBytes: 0, archiveBytes: 0, peakBytes: 0, hostileBytes: 0 };
  const honest = { sent: 0, stored: 0 };
  const measure = async (): Promise<Storage> => ({
    storedBytes: totals.topicBytes,
    disks: disks(totals.topicBytes + totals.archiveBytes),
  });
  let budget = new ByteBudget(clock, undefined, measure);
  const send = async (client: string, bytes: number): Promise<boolean> => {
    if ((await budget.charge(client, bytes)) !== 'admitted') return false;
    bytesByStep[bytesByStep.length - 1]! += bytes;
    totals.topicBytes += bytes;
    if (archives) totals.archiveBytes += bytes;
    totals.peakBytes = Math.max(totals.peakBytes, totals.topicBytes + totals.archiveBytes);
    return true;
  };
  const hostile = Array.from({ length: HOSTILE_ADDRESSES }, (_, n) => identify(`203.0.113.${n}`));

  for (let step = 0; step < STEPS; step++, clock.advance(STEP_MS)) {
    if (bytesByStep.push(0) > RETAINED_STEPS) totals.topicBytes -= bytesByStep.shift()!;
    // A restart forgets which clients are heavy.
    if (step === STEPS / 2) budget = new ByteBudget(clock, undefined, measure);
    for (const client of hostile.filter((_, address) => isSending(address, step)))
      for (const bytes of [MIB, 64 * 1024, 4096, CLICK_BYTES])
        while (await send(client, bytes)) totals.hostileBytes += bytes;
    for (let visit = 0; visit < CLICKS_PER_STEP / CLICKS_PER_VISIT; visit++) {
      // Most visitors are new. One in a hundred is in one of two offices, each of which has one address.
      const address = visit === 0 ? `192.0.2.${step % 2}` : `100.${step >> 8}.${step & 255}.${visit}`;
      honest.sent += CLICKS_PER_VISIT;
      if (await send(identify(address), CLICKS_PER_VISIT * CLICK_BYTES)) honest.stored += CLICKS_PER_VISIT;
    }
  }
  return { honest, ...totals };
}
