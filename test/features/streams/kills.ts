// Runs two instances as processes, and kills them with SIGKILL while inputs arrive.
//
// Invariant: the run passes only if the committed outputs equal a batch computation of the inputs.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { poll, ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { Workload } from '@moldau/streams/test-support';
import type { KillableBroker } from '../../harness/broker-under-test.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { withViolations } from '../../harness/suite.ts';

export interface KillOptions {
  readonly kills: number;
  readonly seed: number;
  readonly directory: string;
  /** It is killed once, in the middle of the run. */
  readonly broker?: KillableBroker | undefined;
}

/** The longest time without a new result. */
const SETTLE_MS = 180_000;

export async function runWithKills(bootstrap: string, { kills, seed, directory, broker }: KillOptions) {
  const random = new SeededRandom(seed);
  const violations: string[] = [];
  await using kafka = connect({ brokers: bootstrap.split(',') });
  const workload = new Workload(kafka, random.fork());
  await workload.start((error) => violations.push(`the reader has failed: ${String(error)}`));
  const stateOf = (index: number): string => join(directory, `instance-${index}`);
  const start = (index: number): ProgramProcess =>
    new ProgramProcess({
      name: `instance ${index}`,
      command: [process.execPath, join(import.meta.dirname, 'instance.ts'), bootstrap, stateOf(index)],
      readyPattern: READY_LINE,
      signalAtExit: 'SIGKILL',
      onFailure: (error) => violations.push(error.message),
    });
  const instances = [start(0), start(1)];
  const stopped = new AbortController();
  const sending = (async () => {
    while (!stopped.signal.aborted) await Promise.all([workload.send(3), stimulusDelay(50)]);
  })();
  try {
    for (let kill = 0; kill < kills; kill++) {
      const index = random.integer(instances.length);
      // Some kills hit an instance during its start or its restoration.
      if (random.chance(0.75)) await instances[index]!.ready();
      await stimulusDelay(random.integer(2000));
      await instances[index]!.kill();
      if (kill % 4 === 1) rmSync(stateOf(index), { recursive: true, force: true });
      instances[index] = start(index);
      if (broker === undefined || kill !== Math.floor(kills / 2)) continue;
      await Promise.all(instances.map((instance) => instance.ready()));
      await broker.kill();
      await broker.start();
    }
    stopped.abort();
    await sending;
    await workload.closeWindows();
    await poll(() => workload.findDifference() === undefined || violations.length > 0, {
      timeoutMs: SETTLE_MS,
      intervalMs: 500,
      progress: () => workload.resultCount,
    });
    const difference = workload.findDifference();
    if (difference !== undefined)
      violations.push(difference, ...instances.map(({ log }) => log.slice(-1000)));
    return { summary: `${kills} kills, ${workload.resultCount} results`, violations };
  } catch (error) {
    throw withViolations(error, violations);
  } finally {
    stopped.abort();
    await Promise.all([sending, ...instances.map((instance) => instance.kill())]);
  }
}
