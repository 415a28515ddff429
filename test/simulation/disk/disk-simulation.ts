// Runs the local log store on a simulated disk with power loss, process kills, failed writes and syncs, a
// full disk, inaccessible partitions and bit flips. A seed determines the whole run, and which of these
// faults and operations it uses.
//
//   round:  (faults during recovery) -> start and verify -> (an outage) -> operations -> crash or shutdown
//
// A run fails if:
// - An acknowledged batch is missing or altered.
// - The store serves a batch that was never appended.
// - The state restored from a snapshot does not match the batches.
// - The store does not start. After a bit flip it may report corruption instead, but must not silently serve
//   less data.
// - On a full disk, the store does not restart, cannot delete data, or does not resume by itself.
// - An inaccessible or corrupt partition keeps the others from starting or from writing.
// - An inaccessible partition does not come back by itself after its repair, or does so after a failed fsync.
// - One flipped bit destroys more than one batch, or the write buffer exceeds its limit.
//
// In the last frame written, a bit flip is indistinguishable from a torn write. The store closes that gap by
// writing a marker when it becomes idle, so the test flips bits only after an idle period.
import { aimFaults } from '@moldau/broker/test-support/storage';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { LogError } from '@moldau/broker/storage';
import type { Disk } from '@moldau/runtime';
import type { SeededRandom } from '@moldau/runtime/simulated';

import { runOperation } from './operations.ts';
import { corruptWhileRunning, denyAccess, fillDisk, loseSnapshot, runOfflineTool } from './outages.ts';
import { KB } from './store-config.ts';
import { isCorruption, StoreRig, type Termination } from './store-rig.ts';

const MAX_ROUNDS = 12;

const TERMINATIONS = ['power-cut', 'kill', 'kill', 'close'] as const;
const FAULTS = ['failed-sync', 'failed-write', 'failed-metadata', 'full-wal', 'full-disk'] as const;

const CORRUPTIONS = ['flip', 'corrupt-partition'] as const;

/**
 * Runs one seed.
 * @param wrapDisk wraps the disk, to verify that the simulation detects a broken guarantee
 * @throws if a guarantee was violated
 */
export async function runDiskSimulation(swarm: Swarm, wrapDisk = (disk: Disk) => disk): Promise<void> {
  const rig = new StoreRig(swarm, wrapDisk);
  const root = rig.random;
  let termination: Termination | undefined;
  const rounds = 2 + root.integer(MAX_ROUNDS - 1);
  for (rig.round = 1; rig.round <= rounds; rig.round++) {
    const random = root.fork();
    if (!swarm.runs(`${rig.round}`)) continue;
    rig.random = random.fork();
    while (swarm.enables('recovery-faults') && rig.chance(3)) await interruptRecovery(rig);
    await rig.start();
    rig.random = random.fork();
    if (swarm.enables('fill-disk', 0.06) && rig.chance(3)) await fillDisk(rig);
    if (swarm.enables('deny-access', 0.06) && rig.chance(3)) await denyAccess(rig);
    if (swarm.enables('ignore-pressure', 0.05) && rig.chance(3)) await ignorePressure(rig);
    if (rig.round === rounds && rig.chance(2)) {
      if (swarm.enables('corrupt-while-running', 0.4) && rig.chance(2)) return corruptWhileRunning(rig);
      if (swarm.enables('offline-tool', 0.1)) return runOfflineTool(rig);
    }
    // After a bit flip, the store may report corruption. That would hide other faults, so it comes last.
    const corruption = rig.round === rounds ? swarm.pick(random.fork(), CORRUPTIONS) : undefined;
    // What a killed process has left unsynced matters only if the power fails soon afterwards.
    const isBrief: boolean = termination === 'kill' && random.chance(0.6);
    const planned: Termination | undefined = isBrief ? 'power-cut' : swarm.pick(random.fork(), TERMINATIONS);
    termination = await work(rig, corruption ?? planned ?? 'kill', isBrief, random);
    await rig.terminate(termination);
  }
  await rig.start();
  const mayBeCorrupt = CORRUPTIONS.some((name) => name === termination);
  if (mayBeCorrupt) return;
  if (swarm.enables('flip-after-recovery', 0.15)) await rig.terminate('flip').then(() => rig.start());
  else if (swarm.enables('lost-snapshot')) await loseSnapshot(rig);
}

/** Appends faster than the disk writes, without regard to backpressure. */
async function ignorePressure(rig: StoreRig): Promise<void> {
  rig.ignoresPressure = true;
  await rig.scheduler.run(rig.write(rig.models, 300 * KB));
  rig.ignoresPressure = false;
}

/** Starts a process that crashes, or fails, during its recovery or right after it. */
async function interruptRecovery(rig: StoreRig): Promise<void> {
  rig.heal();
  const crashed = Promise.withResolvers<void>();
  if (rig.swarm.enables('denied-recovery') && rig.chance(2))
    rig.deny(rig.models[rig.random.integer(rig.models.length)]!);
  else aim(rig, rig.random, () => crashed.resolve(), true);
  await rig.scheduler.run(Promise.race([rig.open(), crashed.promise])).catch((error: unknown) => {
    if (!rig.faulty || !(error instanceof LogError) || isCorruption(error)) throw error;
  });
  await rig.terminate(rig.chance(2) ? 'kill' : 'power-cut');
}

/** Runs random operations, which a fault may interrupt. Returns how the process has to end. */
async function work(
  rig: StoreRig,
  planned: Termination,
  isBrief: boolean,
  random: SeededRandom,
): Promise<Termination> {
  const crashed = Promise.withResolvers<Termination>();
  const [aimRandom, afterMs] = [random.fork(), random.integer(40)];
  rig.hasAimedError = false;
  const hasFaults = !isBrief && planned !== 'flip' && planned !== 'corrupt-partition';
  if (hasFaults && rig.swarm.enables('lone-failed-sync', 0.2) && rig.chance(2)) {
    // A crash would keep the store from forgetting the error, so this round has no other fault.
    rig.note('schedule a failed sync of a segment');
    rig.disk.faults.fail({ operation: 'sync', path: '.log', after: aimRandom.integer(6) });
    rig.faulty = rig.hasAimedError = true;
  } else if (hasFaults) {
    rig.random = random.fork();
    if (rig.chance(4)) scheduleFault(rig);
    if (rig.swarm.runs(`${rig.round}.aim`)) aim(rig, aimRandom, crashed.resolve);
    // The next process inherits a WAL file whose name is not durable.
    if (rig.swarm.enables('kill-at-wal-creation', 0.15))
      rig.disk.faults.at(/^metadata sync .*\/wal$/, random.integer(2), () => {
        crashed.resolve('kill');
        return 0;
      });
    if (planned !== 'close' && rig.swarm.enables('random-crash', 0.3))
      rig.scheduler.clock.setTimer(afterMs, () => crashed.resolve(planned));
  }
  const work = async (): Promise<Termination> => {
    await operations(
      rig,
      1 + random.integer(isBrief ? 3 : rig.swarm.limit('operations', 30, 10, 80)),
      random,
    );
    if (isBrief) await rig.sleep(5);
    // A store that survives an error must not forget it. A checkpoint and a power failure would show that.
    if (rig.hasAimedError) await operations(rig, 15, random, 'x');
    if (planned !== 'close' && !rig.hasAimedError) return planned;
    rig.note('close');
    await rig.store!.close().catch((error: unknown) => {
      if (!rig.faulty) throw error;
    });
    return rig.hasAimedError || rig.chance(2) ? 'power-cut' : 'kill';
  };
  return rig.scheduler.run(Promise.race([work(), crashed.promise]));
}

function aim(
  rig: StoreRig,
  random: SeededRandom,
  crash: (how: Termination) => void,
  inRecovery = false,
): void {
  const [swarm, scheduler, disk] = [rig.swarm, rig.scheduler, rig.disk];
  const onError = (): void => void (rig.faulty = rig.hasAimedError = true);
  aimFaults({ swarm, scheduler, disk, random, crash, onError }, inRecovery);
}

async function operations(rig: StoreRig, count: number, random: SeededRandom, prefix = ''): Promise<void> {
  for (let i = 0; i < count && !rig.fatal; i++) {
    rig.random = random.fork();
    if (!rig.swarm.runs(`${rig.round}.${prefix}${i}`)) continue;
    await runOperation(rig, rig.models[rig.random.integer(rig.models.length)]!);
    if (rig.chance(2)) await rig.sleep(rig.random.integer(3));
  }
}

function scheduleFault(rig: StoreRig): void {
  const { faults } = rig.disk;
  const after = rig.random.integer(30);
  const fault = rig.swarm.pick(rig.random, FAULTS);
  if (fault === undefined) return;
  rig.note(`schedule ${fault}`);
  rig.faulty = true;
  if (fault === 'failed-sync') faults.fail({ operation: 'sync', after });
  else if (fault === 'failed-write') faults.fail({ operation: 'write', after });
  else if (fault === 'failed-metadata') faults.fail({ operation: 'metadata', after });
  // A sparse WAL file can run out of space. The reserve absorbs a few failures.
  else if (fault === 'full-wal')
    faults.fail({
      operation: 'write',
      path: '.wal',
      code: 'NO_SPACE',
      after: after % 10,
      times: rig.config.reserveBytes === 0 ? 1 : 1 + after ** 2,
    });
  else scheduleDiskFull(rig, after % 10, rig.random.integer(400 * KB), 10 + rig.random.integer(20));
}

function scheduleDiskFull(rig: StoreRig, afterMs: number, capacity: number, untilMs: number): void {
  const disk = rig.disk;
  const set = (bytes: number) => () => {
    if (disk === rig.disk) disk.setCapacity(bytes);
  };
  rig.scheduler.clock.setTimer(afterMs, set(capacity));
  rig.scheduler.clock.setTimer(untilMs, set(2 ** 40));
}
