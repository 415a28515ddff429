// Faults of the disk simulation that consist of several steps, each with its own checks.
import assert from 'node:assert/strict';

import { recoverIntoSegments } from '@moldau/broker/local-storage';
import { offsetName, readCheckpoint, writeCheckpoint } from '@moldau/broker/storage';
import { readFileIfExists } from '@moldau/runtime';

import type { ModelPartition } from './log-model.ts';
import { KB } from './store-config.ts';
import { DIRECTORY, isCorruption, PROGRESS_TIMEOUT_MS, type StoreRig } from './store-rig.ts';

/** Fills the disk, possibly restarts, and checks that deleting data makes the store writable again. */
export async function fillDisk(rig: StoreRig): Promise<void> {
  // Only a store with a reserve promises to recover from a full disk.
  if (rig.config.reserveBytes === 0) return;
  rig.note('fill the disk');
  const leaveFree = async (bytes: number) => rig.disk.setCapacity((await rig.usedBytes()) + bytes);
  await leaveFree(700 * KB);
  for (let fills = 1 + rig.random.integer(2); fills > 0; fills--) {
    await rig.scheduler.run(rig.write(rig.models, 200 * KB + rig.random.integer(500 * KB)));
    // Another program takes the rest.
    if (!rig.store!.isDiskFull) await leaveFree(0);
    if (rig.chance(3)) {
      await rig.restart();
      const { free } = await rig.scheduler.run(rig.store!.space());
      assert(free > 8 * KB || rig.store!.isDiskFull, 'the startup did not notice the full disk');
    }
    await rig.scheduler.run(rig.write(rig.models, Infinity));
    // The batches that were still pending fail their whole commit.
    await rig.scheduler.runFor(50);
    for (let restarts = rig.random.integer(3); restarts > 0; restarts--) await rig.restart();
    const { total } = await rig.scheduler.run(rig.store!.space());
    const isContested = rig.chance(2);
    for (const model of rig.models) {
      // The other program also takes the space that the store has freed so far.
      if (isContested) await leaveFree(0);
      await rig.scheduler.run(deleteData(rig, model));
    }
    rig.disk.setCapacity(total);
    await rig.scheduler.runFor(200);
    for (const { log } of rig.models) assert.equal(log!.offlineError, undefined);
    assert(!rig.store!.isDiskFull, 'appends did not resume after all data was deleted');
    // An active segment without records is deleted only while the disk is full, so one commit can fail.
    await rig.checkProgress(rig.models, 10 * KB, 2);
  }
  rig.disk.setCapacity(2 ** 40);
  await rig.scheduler.runFor(20);
}

async function deleteData(rig: StoreRig, model: ModelPartition): Promise<void> {
  const log = model.log!;
  model.possibleStart = log.endOffset;
  const method = rig.random.integer(3);
  if (method === 0) return rig.recreate(model);
  if (method === 1) return log.deleteBefore(log.endOffset);
  log.configure({ ...rig.logConfig, retentionBytes: 0 });
  await log.applyRetention(rig.scheduler.clock.now());
  log.configure(rig.logConfig);
  return undefined;
}

/** Makes one partition's files inaccessible for a few restarts, and checks that the others keep working. */
export async function denyAccess(rig: StoreRig): Promise<void> {
  if (rig.models.length === 1) return;
  await rig.scheduler.run(rig.write(rig.models, rig.random.integer(100 * KB)));
  const denied = rig.models[rig.random.integer(rig.models.length)]!;
  const others = rig.models.filter((model) => model !== denied);
  const path = rig.deny(denied);
  const repairsOnline = rig.swarm.enables('repair-online');
  if (repairsOnline) await rig.scheduler.run(rig.write(rig.models, 100 * KB));
  for (let restarts = rig.random.integer(2) + (repairsOnline ? 0 : 1); restarts > 0; restarts--) {
    if (rig.chance(2)) await rig.scheduler.run(rig.write(rig.models, 100 * KB));
    await rig.restart(denied);
    await rig.checkProgress(others, rig.config.walMaxBytes + 50 * KB);
  }
  if (repairsOnline && denied.log!.offlineError !== undefined) {
    if (rig.swarm.enables('failed-repair', 0.3)) return failRepair(rig, path);
    await repairOnline(rig, denied, others, path);
  }
  rig.disk.faults.clear();
  await rig.restart();
}

/** Ends the denial while the store runs, and checks that the partition comes back with all its batches. */
async function repairOnline(
  rig: StoreRig,
  denied: ModelPartition,
  others: readonly ModelPartition[],
  path: string,
): Promise<void> {
  const store = rig.store!;
  const recovered = new Set<string>();
  store.onRecovered(({ topic }) => recovered.add(topic));
  // The first attempt fails.
  await rig.scheduler.runFor(1100);
  rig.note(`allow access to ${denied.id.topic}`);
  rig.disk.faults.clear();
  // The second attempt can fail too. Appends would fail the store if they could not open a WAL file.
  const isIdle = rig.chance(3);
  const after = rig.random.integer(isIdle ? 2 : 60);
  rig.disk.faults.fail({ operation: 'open', path: isIdle ? '.wal' : path, code: 'DENIED', after });
  const deadline = rig.scheduler.clock.monotonic() + PROGRESS_TIMEOUT_MS;
  while (!recovered.has(denied.id.topic)) {
    assert(rig.scheduler.clock.monotonic() < deadline, 'a repaired partition stays offline');
    if (!isIdle) await rig.scheduler.run(rig.write(others, 1));
    await rig.scheduler.runFor(40);
  }
  rig.disk.faults.clear();
  denied.log = await rig.scheduler.run(store.open(denied.id, rig.logConfig, denied));
  await rig.scheduler.run(rig.verify(denied));
  rig.unverified = undefined;
  await rig.checkProgress(rig.models, 50 * KB);
}

/** Ends the denial, but fails an fsync of the partition. Only a startup may then recover the partition. */
export async function failRepair(rig: StoreRig, path: string): Promise<void> {
  const { faults } = rig.disk;
  const [after, fillsDisk] = [rig.random.integer(3), rig.chance(2)];
  let [hasFailed, isRetried] = [false, false];
  rig.store!.onRecovered(() => (isRetried ||= hasFailed));
  faults.clear();
  faults.at(new RegExp(`^sync .*${path}`), after, (call) => {
    rig.note(`fail "${call.description}"${fillsDisk ? ', and fill the disk' : ''}`);
    faults.fail({ operation: 'sync', path: call.path });
    if (fillsDisk) faults.fail({ operation: 'write', code: 'NO_SPACE', times: Infinity });
    void rig.sleep(100).then(() => faults.clear());
    hasFailed = true;
    return 0;
  });
  await rig.scheduler.runFor(PROGRESS_TIMEOUT_MS);
  assert(!isRetried, 'the store has retried a recovery after a failed fsync');
  await rig.terminate('power-cut');
  await rig.start();
}

/**
 * Flips a bit of a partition while the store runs, and reads it. The partition may go offline, but its other
 * batches must stay on the disk for `moldau doctor --repair`.
 */
export async function corruptWhileRunning(rig: StoreRig): Promise<void> {
  const { scheduler, models } = rig;
  const [victim, ...others] = models as [ModelPartition, ...ModelPartition[]];
  const directory = `${DIRECTORY}/${victim.id.topic}-${victim.id.partition}`;
  await scheduler.run(rig.write(models, 100 * KB + rig.random.integer(200 * KB)));
  rig.note(`flip a bit: ${JSON.stringify(rig.disk.flipBit({ path: `${directory}/` }))}`);
  for (const { baseOffset } of victim.retainedBatches)
    await scheduler.run(victim.spotCheck(baseOffset)).catch((error: unknown) => {
      if (!isCorruption(error)) throw error;
    });
  if (others.length > 0) await rig.checkProgress(others, rig.config.walMaxBytes + 50 * KB);
  await rig.terminate('power-cut');
  const files: Buffer[] = [];
  for (const path of [directory, `${DIRECTORY}/wal`]) {
    if (!(await scheduler.run(rig.disk.exists(path)))) continue;
    for (const { name } of await scheduler.run(rig.disk.list(path)))
      files.push(Buffer.from((await scheduler.run(readFileIfExists(rig.disk, `${path}/${name}`)))!));
  }
  const lost = victim.retainedBatches.filter(({ bytes }) => !files.some((file) => file.includes(bytes)));
  assert(lost.length <= 1, `one flipped bit has destroyed ${lost.length} acknowledged batches`);
}

/** Deletes records, and restarts without the newest producer snapshot. */
export async function loseSnapshot(rig: StoreRig): Promise<void> {
  const { scheduler } = rig;
  const model = rig.models[0]!;
  await rig.checkProgress([model], 30 * KB);
  const log = model.log!;
  model.possibleStart = log.endOffset;
  log.configure({ ...rig.logConfig, retentionBytes: rig.chance(2) ? 0 : 10 * KB });
  await scheduler.run(log.applyRetention(scheduler.clock.now()));
  await scheduler.runFor(50);
  await rig.terminate('close');
  const directory = `${DIRECTORY}/${model.id.topic}-${model.id.partition}`;
  const names = (await scheduler.run(rig.disk.list(directory))).map(({ name }) => name);
  const newest = names.toSorted().findLast((name) => name.endsWith('.snapshot'));
  rig.note(`remove ${newest}`);
  if (newest !== undefined) await scheduler.run(rig.disk.remove(`${directory}/${newest}`));
  await rig.start();
}

/** Adds partitions and crashes. An offline tool then replaces the checkpoint, as `moldau adopt` does. */
export async function runOfflineTool(rig: StoreRig): Promise<void> {
  const { scheduler } = rig;
  // The tool uses the default limits, and some of them depend on the number of partitions.
  for (let added = rig.chance(4) ? 0 : 120; added > 0; added--) {
    const model = rig.newPartition(rig.models.length);
    model.log = await scheduler.run(rig.store!.open(model.id, rig.logConfig, model));
    rig.models.push(model);
  }
  await scheduler.run(Promise.all(rig.models.map((model) => rig.append(model, false, 10))));
  await scheduler.runFor(rig.random.integer(10));
  await rig.terminate(rig.chance(2) ? 'kill' : 'power-cut');
  rig.note('run an offline tool');
  const { disk } = rig;
  const store = await scheduler.run(
    recoverIntoSegments({ disk, clock: scheduler.clock, directory: DIRECTORY }),
  );
  const checkpoint = { walSequence: store.nextSequence, walEpoch: store.nextEpoch, removed: [] };
  await scheduler.run(
    writeCheckpoint(disk, DIRECTORY, { ...checkpoint, partitions: [...store.partitions.values()] }),
  );
  await rig.start();
}

/**
 * Adds what a crash leaves only rarely: the bytes of an unacknowledged direct write, or a segment whose
 * frames were lost after a recovery had created it.
 */
export async function leaveDebris(rig: StoreRig): Promise<void> {
  const { disk, random, models } = rig;
  const directory = `${DIRECTORY}/${models[0]!.id.topic}-0`;
  if (!(await disk.exists(directory))) return;
  const names = (await disk.list(directory)).map(({ name }) => name).filter((name) => name.endsWith('.log'));
  // No write can hit a deleted segment that the checkpoint no longer names.
  const { partitions = [] } = (await readCheckpoint(disk, DIRECTORY)) ?? {};
  const isNamed = partitions.some(({ id, active }) => id.topicId === models[0]!.id.topicId && active);
  const active = isNamed && !rig.chance(3) ? names.toSorted().at(-1) : undefined;
  const offset = models[0]!.acknowledgedEnd + (active === undefined ? random.integer(3) : 0);
  const name = active ?? `${offsetName(offset)}.log`;
  rig.note(`leave debris in ${name}`);
  const file = await disk.open(`${directory}/${name}`, { mode: 'create' });
  await file.writeDurably([rig.newBatch(offset, 5, 100).bytes], await file.size());
  await file.close();
}
