// Restarts the local log store many times. Each process is short-lived, and ends while it appends and
// deletes. Some bugs need several crashes in a row, which disk-simulation.ts rarely has.
//
//   life:  (crash during recovery) -> start and verify -> appends and a deletion -> crash or shutdown
//
// Besides the checks of disk-simulation.ts, a run fails if:
// - The store loses the producer state, although no file was damaged.
// - A lookup by timestamp skips a batch, although the index files have lost only their ends.
// - A shutdown hangs after a disk that was full has space again.
import assert from 'node:assert/strict';

import type { Swarm } from '@moldau/broker/test-support/swarm';
import { LogError } from '@moldau/broker/storage';

import type { ModelPartition } from './log-model.ts';
import { KB } from './store-config.ts';
import { DIRECTORY, PROGRESS_TIMEOUT_MS, StoreRig } from './store-rig.ts';

const LIVES = 25;
/** A crash follows one of the first calls that match a pattern. */
const MOMENTS = [
  /^sync write/,
  /^metadata remove/,
  /^metadata remove .*snapshot/,
  /^metadata rename/,
  /checkpoint/,
];

/** @throws if a guarantee was violated */
export async function runRestartSimulation(swarm: Swarm): Promise<void> {
  const rig = new StoreRig(swarm, (disk) => disk);
  const root = rig.random;
  rig.maxTimestampErrorMs = 1000;
  // As in Kafka, a log without any snapshot forgets the producers of deleted batches. So store one first.
  rig.logConfig = { ...rig.logConfig, segmentBytes: 24 * KB };
  await rig.start();
  await rig.checkProgress([rig.models[0]!], rig.config.walMaxBytes + 100 * KB);
  await rig.terminate('close');
  let wasKilled = false;
  for (rig.round = 1; rig.round <= LIVES; rig.round++) {
    rig.random = root.fork();
    if (!swarm.runs(`${rig.round}`)) continue;
    // What a killed process has left unsynced matters only if the power fails soon afterwards.
    if (wasKilled && swarm.enables('recovery-faults', 0.8)) {
      chooseLimits(rig);
      await rig.scheduler.run(Promise.race([rig.open(), crashAt(rig, /checkpoint\.tmp/)]));
      await rig.terminate('power-cut');
    }
    if (swarm.enables('short-indexes')) await shortenIndexes(rig);
    chooseLimits(rig);
    await rig.start();
    for (const model of rig.models) await rig.scheduler.run(check(rig, model));
    await live(rig);
    wasKilled = rig.chance(2);
    await rig.terminate(wasKilled ? 'kill' : 'power-cut');
    rig.heal();
  }
  await rig.start();
}

/** Each process has its own limits, so that it inherits states that it would not have created. */
function chooseLimits(rig: StoreRig): void {
  rig.config = { ...rig.config, maxFlushedAtStartup: rig.chance(2) ? 0 : 100 };
  rig.logConfig = { ...rig.logConfig, segmentBytes: rig.chance(2) ? 4 * KB : 512 * KB };
}

async function live(rig: StoreRig): Promise<void> {
  const { scheduler, random, swarm } = rig;
  const fillsDisk = swarm.enables('full-disk', 0.2) && rig.chance(4);
  const isBulk = fillsDisk || rig.chance(2);
  const appendSome = async (count: number): Promise<void> => {
    for (let i = 0; i < count && !rig.fatal; i++) {
      await rig.append(rig.models[random.integer(rig.models.length)]!, isBulk, 200);
      await rig.sleep(random.integer(5) / 10);
    }
  };
  const work = async (): Promise<void> => {
    const model = rig.models[0]!;
    if (swarm.enables('deletions', 0.7) && rig.chance(2)) {
      model.possibleStart = model.log!.endOffset;
      model.log!.deleteBefore(model.possibleStart).catch((error) => assert(error instanceof LogError));
    }
    await appendSome(1 + random.integer(isBulk && !fillsDisk ? 5 : 60));
  };
  const shutDown = async (): Promise<void> => {
    await Promise.race([work(), rig.sleep(50)]);
    const late = rig.sleep(PROGRESS_TIMEOUT_MS).then(() => assert.fail('the shutdown hangs'));
    await Promise.race([rig.store!.close().catch((error) => assert(fillsDisk, error)), late]);
  };
  if (fillsDisk) fillDiskAtCheckpoint(rig);
  const moment = fillsDisk ? undefined : MOMENTS[random.integer(MOMENTS.length + 1)];
  if (moment === undefined) await scheduler.run(shutDown());
  else await scheduler.run(Promise.race([crashAt(rig, moment), rig.chance(3) ? work() : shutDown()]));
}

/** Resolves during or shortly after one of the next calls that match `pattern`. */
function crashAt(rig: StoreRig, pattern: RegExp): Promise<void> {
  const [after, delayMs] = [rig.random.integer(rig.chance(2) ? 1 : 6), rig.random.integer(30) / 100];
  return new Promise((resolve) => {
    rig.disk.faults.at(pattern, after, ({ description }) => {
      rig.note(`crash ${delayMs} ms after "${description}"`);
      void rig.sleep(delayMs).then(resolve);
      return 0;
    });
  });
}

/** The next checkpoint is slow, so the WAL fills up. Checkpoints then find the disk full for a while. */
function fillDiskAtCheckpoint(rig: StoreRig): void {
  const { faults } = rig.disk;
  faults.at(/^write .*checkpoint/, 0, () => {
    rig.note('fill the disk');
    faults.fail({ operation: 'write', path: '/checkpoint', code: 'NO_SPACE', times: Infinity });
    void rig.sleep(100).then(() => faults.clear());
    return 30;
  });
}

/** Index files are never synced, so a power failure can keep any prefix of each. */
async function shortenIndexes({ disk, scheduler, random, models }: StoreRig): Promise<void> {
  const directory = `${DIRECTORY}/${models[0]!.id.topic}-0`;
  const shorten = async (): Promise<void> => {
    for (const { name } of (await disk.exists(directory)) ? await disk.list(directory) : []) {
      if (!/\.(time)?index$/.test(name) || random.chance(0.5)) continue;
      const entryBytes = name.endsWith('.index') ? 8 : 12;
      const file = await disk.open(`${directory}/${name}`, { mode: 'write' });
      await file.truncate(random.integer(1 + Math.floor((await file.size()) / entryBytes)) * entryBytes);
      await file.close();
    }
  };
  await scheduler.run(shorten());
}

async function check(rig: StoreRig, model: ModelPartition): Promise<void> {
  assert(model.hasState, `${model.id.topic} has lost its producer state`);
  const batches = model.retainedBatches;
  if (batches.length === 0) return;
  // Few batches raise the largest timestamp, and only those can be the result of a lookup.
  const timestamp = Math.max(...batches.slice(rig.random.integer(batches.length)).map((b) => b.maxTimestamp));
  const expected = batches.find(({ maxTimestamp }) => maxTimestamp >= timestamp)!.baseOffset;
  const found = (await model.log!.findByTimestamp(timestamp))?.baseOffset ?? Infinity;
  assert(found <= expected, `a lookup by timestamp has found offset ${found} instead of ${expected}`);
}
