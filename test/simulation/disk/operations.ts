// The random operations that the simulations of the local log store run on a partition.
import { LogError } from '@moldau/broker/storage';

import type { ModelPartition } from './log-model.ts';
import { KB } from './store-config.ts';
import type { StoreRig } from './store-rig.ts';

/** Appends are always enabled. */
const OPERATIONS = ['read', 'delete-records', 'delete-all', 'retention', 'recreate', 'idle'] as const;

/**
 * Runs an operation, which may fail only after a fault.
 * @param operation by default, an append or one of the operations that the seed enables
 */
export async function runOperation(
  rig: StoreRig,
  model: ModelPartition,
  operation = rig.chance(3) ? rig.swarm.pick(rig.random, OPERATIONS) : undefined,
): Promise<void> {
  const log = model.log!;
  if (operation === undefined || (operation === 'recreate' && !rig.chance(4))) {
    const { endOffset } = log;
    await rig.append(model);
    return rig.note(`append ${endOffset} to ${log.endOffset - 1} to ${model.id.topic}`);
  }
  const { startOffset, durableEndOffset: end } = log;
  const offset = operation === 'delete-all' ? end : startOffset + rig.random.integer(end - startOffset + 1);
  rig.note(`${operation} ${model.id.topic} at ${offset}`);
  switch (operation) {
    case 'read':
      return tolerate(rig, model, model.spotCheck(offset));
    case 'delete-records':
    case 'delete-all':
      model.possibleStart = Math.max(model.possibleStart, offset);
      await tolerate(rig, model, log.deleteBefore(offset));
      if (operation !== 'delete-all' || !rig.swarm.enables('append-during-deletion', 0.7)) return undefined;
      // The segments are deleted in the background, after a checkpoint.
      await rig.sleep(rig.random.integer(3));
      return rig.append(model, true);
    case 'retention':
      model.possibleStart = Math.max(model.possibleStart, log.endOffset);
      model.hasRetention = true;
      log.configure({ ...rig.logConfig, retentionBytes: 30 * KB });
      await tolerate(rig, model, log.applyRetention(rig.scheduler.clock.now()));
      model.hasRetention = false;
      return log.configure(rig.logConfig);
    case 'recreate':
      return rig.recreate(model);
    case 'idle':
      return rig.sleep(rig.random.integer(15));
  }
}

async function tolerate(rig: StoreRig, model: ModelPartition, work: Promise<unknown>): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!(error instanceof LogError)) throw error;
    if (!rig.faulty && !(model.isClosing && error.code === 'CLOSED')) throw error;
  }
}
