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
import { failRepair, leaveDebris } from './outages.ts';
import { KB } from './store-config.ts';
import { DIRECTORY, PROGRESS_TIMEOUT_MS, StoreRig } from './store-rig.ts';

const LIVES = 25;
/** A crash follows one of the first calls that match a pattern. */
const MOMENTS = {
  commit: /^sync write .*\.wal$/,
  'direct-write': /^sync write .*\.log$/,
  removal: /^metadata remove/,
  'snapshot-removal': /^metadata remove .*snapshot/,
  rename: /^metadata rename/,
  checkpoint: /checkpoint/,
};

/** @throws if a guarantee was violated */
export async function runRestartSimulation(swarm: Swarm): Promise<void> {
  const rig = new StoreRig(swarm, (disk) => disk);
  const root = rig.random;
  rig.maxTimestampErrorMs = swarm.limit('maxTimestampErrorMs', 1000, 100);
  // The reserve would let a commit succeed on a full disk.
  const failsCommits = swarm.enables('failed-commit', 0.2);
  if (failsCommits) rig.config = { ...rig.config, reserveBytes: 0 };
  // As in Kafka, a log without any snapshot forgets the producers of deleted batches. So store one first.
  rig.logConfig = { ...rig.logConfig, segmentBytes: 24 * KB };
  await rig.start();
  await rig.checkProgress([rig.models[0]!], rig.config.walMaxBytes + 100 * KB);
  await rig.terminate('close');
  let wasKilled = false;
  for (rig.round = 1; rig.round <= LIVES; rig.round++) {
    rig.random = root.fork();
    if (!swarm.runs(`${rig.round}`)) continue;
    if (swarm.enables('debris') && rig.chance(2)) await rig.scheduler.run(leaveDebris(rig));
    if (swarm.enables('recovery-faults', 0.8)) await interruptRecoveries(rig, wasKilled);
    if (swarm.enables('short-indexes')) await shortenIndexes(rig);
    chooseLimits(rig);
    // A read loads the segments, and so repairs what a process that only writes would not notice.
    rig.skipsReads = swarm.enables('no-reads', 0.3);
    if (swarm.enables('failed-repair', 0.2) && rig.chance(4)) await startWithFailedRepair(rig);
    else await rig.start();
    if (!rig.skipsReads) for (const model of rig.models) await rig.scheduler.run(check(model));
    if (failsCommits && rig.chance(3)) await rig.scheduler.run(failCommit(rig));
    else if (swarm.enables('expiry', 0.3) && rig.chance(3)) await expire(rig);
    else await live(rig);
    wasKilled = rig.chance(swarm.limit('killsOneIn', 2, 1));
    await rig.terminate(wasKilled ? 'kill' : 'power-cut');
    rig.heal();
  }
  rig.skipsReads = false;
  await rig.start();
}

/** Runs processes that end during their recovery or right after it. */
async function interruptRecoveries(rig: StoreRig, wasKilled: boolean): Promise<void> {
  const recover = async (crashes: boolean, isDenied = false): Promise<void> => {
    chooseLimits(rig);
    if (isDenied) rig.deny(rig.models[0]!);
    const moment = rig.chance(2) ? /checkpoint\.tmp/ : /^metadata rename .*checkpoint/;
    await rig.scheduler.run(Promise.race([rig.open(), ...(crashes ? [crashAt(rig, moment)] : [])]));
    await rig.terminate(rig.chance(2) ? 'kill' : 'power-cut');
    rig.heal();
  };
  if (rig.swarm.enables('denied-recovery', 0.3) && rig.chance(2)) {
    await recover(true, true);
    await recover(false, true);
  } else if (rig.chance(wasKilled ? 1 : 3)) await recover(true);
}

async function startWithFailedRepair(rig: StoreRig): Promise<void> {
  const path = rig.deny(rig.models[0]!);
  await rig.scheduler.run(rig.open());
  await failRepair(rig, path);
}

/** Each process has its own limits, so that it inherits states that it would not have created. */
function chooseLimits(rig: StoreRig): void {
  rig.config = {
    ...rig.config,
    maxFlushedAtStartup: rig.chance(2) ? 0 : 100,
    directMinBytes: [1, 8 * KB, Infinity][rig.random.integer(3)]!,
  };
  rig.logConfig = {
    ...rig.logConfig,
    segmentBytes: rig.chance(rig.swarm.limit('rollsOneIn', 2, 10)) ? 4 * KB : 512 * KB,
  };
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
  const moment = swarm.pick(random, Object.entries(MOMENTS), ([name]) => `at-${name}`)?.[1];
  const crashes = [];
  if (moment !== undefined && !fillsDisk && !rig.chance(swarm.limit('shutdownsOneIn', 6, 2)))
    crashes.push(crashAt(rig, moment));
  // Few lives truncate a segment, so this moment does not replace the other one.
  if (swarm.enables('at-truncation')) crashes.push(crashAt(rig, /^resize truncate .*\.log$/));
  await scheduler.run(Promise.race([...crashes, crashes.length > 0 && rig.chance(3) ? work() : shutDown()]));
}

/** Unlike DeleteRecords, retention reads and rolls segments. It is killed once, and must then succeed. */
async function expire(rig: StoreRig): Promise<void> {
  const model = rig.models[0]!;
  const deleteAll = (): Promise<unknown> => {
    rig.note('expire all records');
    model.possibleStart = model.log!.endOffset;
    model.log!.configure({ ...rig.logConfig, retentionMs: 0 });
    return model.log!.applyRetention(Number.MAX_SAFE_INTEGER);
  };
  await rig.scheduler.run(Promise.race([crashAt(rig, /^metadata rename .*\.deleted/), deleteAll()]));
  await rig.terminate('kill');
  await rig.start();
  await rig.scheduler.run(commit(rig, false).then(deleteAll));
}

/** A commit fails on a full disk, but can leave a valid frame. The life ends with the next large commit. */
async function failCommit(rig: StoreRig): Promise<void> {
  await commit(rig, false);
  rig.note('fail a commit');
  rig.disk.faults.fail({ operation: 'write', path: '.wal', code: 'NO_SPACE' });
  await commit(rig, false);
  // The next checkpoint would make the failed frame obsolete.
  rig.disk.faults.at(/^write .*checkpoint/, 0, () => 100);
  await rig.sleep(rig.random.integer(20));
  await commit(rig, true);
}

/** Appends to the first partition, and returns as soon as the commit has ended. */
async function commit(rig: StoreRig, isBulk: boolean): Promise<void> {
  const model = rig.models[0]!;
  await rig.append(model, isBulk, 200);
  for (let i = 0; i < 500 && model.acknowledgedEnd < model.log!.endOffset; i++) await rig.sleep(0.1);
}

/**
 * Resolves during one of the next calls that match `pattern`, shortly after it, or when the next sync starts.
 * In the last case, the process leaves as much unsynced as possible.
 */
function crashAt(rig: StoreRig, pattern: RegExp): Promise<void> {
  const { faults } = rig.disk;
  const after = rig.random.integer(rig.chance(2) ? 1 : 6);
  const delayMs = [0, rig.random.integer(30) / 100, undefined][rig.random.integer(3)];
  return new Promise((resolve) => {
    const crash = (afterMs: number, description: string): number => {
      rig.note(`crash ${afterMs} ms after "${description}"`);
      void rig.sleep(afterMs).then(resolve);
      return 0;
    };
    faults.at(pattern, after, ({ description }) => {
      if (delayMs !== undefined) return crash(delayMs, description);
      faults.at(/^(sync|metadata) sync/, 0, (sync) => crash(0, sync.description));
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
      if (!/\.(time)?index$/.test(name) || random.chance(0.25)) continue;
      const entryBytes = name.endsWith('.index') ? 8 : 12;
      const file = await disk.open(`${directory}/${name}`, { mode: 'write' });
      await file.truncate(random.integer(1 + Math.floor((await file.size()) / entryBytes)) * entryBytes);
      await file.close();
    }
  };
  await scheduler.run(shorten());
}

async function check(model: ModelPartition): Promise<void> {
  assert(model.hasState, `${model.id.topic} has lost its producer state`);
  // Only a batch that raises the largest timestamp can be the result of a lookup.
  let largest = -1;
  for (const { baseOffset, maxTimestamp } of model.retainedBatches) {
    if (maxTimestamp <= largest) continue;
    largest = maxTimestamp;
    const found = (await model.log!.findByTimestamp(maxTimestamp))?.baseOffset ?? Infinity;
    assert(found <= baseOffset, `a lookup by timestamp has found offset ${found} instead of ${baseOffset}`);
  }
}
