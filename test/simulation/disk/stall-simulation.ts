// Stalls one disk call of a busy local log store. Appends, reads, checkpoints and evictions queue behind that
// call, and each must then cope with what has changed during its wait.
//
//   life:  start and verify -> a call stalls -> (other calls fail) -> (the shutdown begins) -> the call ends
//
// Besides the checks of disk-simulation.ts, a run fails if an operation or the shutdown never ends.
import assert from 'node:assert/strict';

import type { Swarm } from '@moldau/broker/test-support/swarm';

import { runOperation } from './operations.ts';
import { leaveDebris } from './outages.ts';
import { KB } from './store-config.ts';
import { PROGRESS_TIMEOUT_MS, StoreRig } from './store-rig.ts';

const LIVES = 12;
const STALL_MS = 10;
const STALLED_CALLS = {
  commit: /^sync write .*\.wal$/,
  'direct-write': /^sync write .*\.log$/,
  flush: /^write .*\.log$/,
  'segment-sync': /^sync sync .*\.log$/,
  truncation: /truncate .*\.log$/,
  'segment-open': /^open .*\.log$/,
  'segment-close': /^metadata close .*\.log/,
  'directory-sync': /^metadata sync/,
  removal: /^metadata (remove|rename) .*\/topic/,
  scan: /^metadata list .*\/topic/,
  index: /(snapshot|index)$/,
  read: /^read .*\.log/,
};
/** Faults that matter, but that the independent choice of a call and an outcome rarely combines. */
const AIMED_FAULTS = [
  // A failed flush stops the store while direct writes and checkpoints still wait for its partition.
  ['failed-flushes', STALLED_CALLS.flush, 'device-error'],
  ['failed-removals', /^metadata rename .*-delete /, 'no-space'],
] as const;
const OUTCOMES = ['success', 'denied', 'device-error', 'no-space', 'other-error'] as const;

/** @throws if a guarantee was violated */
export async function runStallSimulation(swarm: Swarm): Promise<void> {
  const rig = new StoreRig(swarm, (disk) => disk);
  const root = rig.random;
  // With these limits, a short life has direct writes, checkpoints, evictions and a full WAL.
  rig.config = {
    ...rig.config,
    directMinBytes: swarm.limit('busyDirectMinBytes', 4 * KB, 1, Infinity),
    walMaxBytes: swarm.limit('busyWalBytes', 256 * KB, 2 * rig.config.walFileBytes),
    walCheckpointBytes: 8 * KB,
    walCheckpointBytesPerPartition: swarm.limit('busyCheckpointBytes', 8 * KB, 32 * KB),
    flushBytes: swarm.limit('busyFlushBytes', KB, 1, 8 * KB),
    maxOpenFiles: swarm.limit('busyOpenFiles', 1, 2, 100),
  };
  for (rig.round = 1; rig.round <= LIVES; rig.round++) {
    rig.random = root.fork();
    if (!swarm.runs(`${rig.round}`)) continue;
    if (swarm.enables('debris')) await rig.scheduler.run(leaveDebris(rig));
    rig.skipsReads = swarm.enables('no-reads');
    await rig.start();
    const late = rig.sleep(PROGRESS_TIMEOUT_MS).then(() => assert.fail('an operation or the shutdown hangs'));
    await rig.scheduler.run(Promise.race([live(rig), late]));
    await rig.terminate('power-cut');
    rig.heal();
  }
  rig.skipsReads = false;
  await rig.start();
}

async function live(rig: StoreRig): Promise<void> {
  const stopping = new AbortController();
  rig.hasAimedError = false;
  const repeat = async (step: () => Promise<void>): Promise<void> => {
    while (!stopping.signal.aborted && !rig.fatal) {
      await step();
      await rig.sleep(rig.random.integer(30) / 10);
    }
  };
  const recreates =
    rig.swarm.enables('frequent-recreation', 0.2) || rig.swarm.enables('failed-removals', 0.15);
  // A recreation replaces the model of its partition.
  const clients = rig.models.flatMap((_, i) => [
    repeat(() => runOperation(rig, rig.models[i]!, recreates && rig.chance(4) ? 'recreate' : undefined)),
    repeat(() => rig.append(rig.models[i]!)),
    repeat(() => runOperation(rig, rig.models[i]!, 'read')),
  ]);
  const stopped = Promise.all(clients);
  const stop = async (): Promise<void> => {
    await Promise.race([stall(rig), rig.sleep(2 * STALL_MS)]);
    await rig.sleep(rig.random.integer(2 * STALL_MS));
    stopping.abort();
    if (rig.chance(2)) await stopped;
    rig.note('close');
    // A shutdown fails or abandons the operations that still run.
    rig.faulty = true;
    for (const model of rig.models) model.isClosing = true;
    await rig.store!.close().catch((error: unknown) => assert(rig.hasAimedError, error as Error));
  };
  const closed = stop();
  await Promise.race([closed, stopped.then(() => closed)]);
}

/** Resolves when a call starts to stall. */
function stall(rig: StoreRig): Promise<void> {
  const { swarm, random } = rig;
  const { faults } = rig.disk;
  const aimed = AIMED_FAULTS.find(([name]) => swarm.enables(name, 0.15));
  const call = swarm.pick(random, Object.entries(STALLED_CALLS), ([name]) => `at-${name}`);
  const pattern = aimed?.[1] ?? call?.[1] ?? /./;
  const outcome = aimed?.[2] ?? swarm.pick(random, OUTCOMES) ?? 'success';
  return new Promise((resolve) => {
    faults.at(pattern, random.integer(rig.chance(2) ? 2 : 5), ({ operation, path, description }) => {
      rig.note(`"${description}" stalls, and ends with ${outcome}`);
      if (outcome !== 'success') rig.faulty = rig.hasAimedError = true;
      if (outcome === 'other-error') faults.fail({ operation: 'sync', after: random.integer(4) });
      else if (outcome === 'no-space' && /rename/.test(description))
        faults.fail({ operation, path, code: 'NO_SPACE' });
      else if (outcome === 'no-space') faults.fail({ operation: 'write', code: 'NO_SPACE', times: 3 });
      else if (outcome !== 'success')
        faults.fail({ operation, path, code: outcome === 'denied' ? 'DENIED' : 'IO' });
      resolve();
      return aimed?.[0] === 'failed-flushes' ? 4 * STALL_MS : STALL_MS;
    });
  });
}
