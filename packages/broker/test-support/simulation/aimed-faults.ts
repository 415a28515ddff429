// Aims faults at the disk calls that matter. A fault at a random time rarely hits such a call, because most
// of the time is spent elsewhere.
import type { SeededRandom, SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import type { Swarm } from './swarm.ts';

/**
 * Arranges faults at some upcoming disk calls. The swarm determines the possible calls and effects.
 * @param inRecovery also aims at any one of the first calls of a process
 */
export function aimFaults(target: AimTarget, inRecovery = false): void {
  for (const [name, moment] of Object.entries(MOMENTS))
    if (target.random.chance(0.5) && target.swarm.enables(`at-${name}`)) aimAt(moment, target);
  if (inRecovery) aimAt([/./, 80], target);
}

interface AimTarget {
  readonly swarm: Swarm;
  readonly random: SeededRandom;
  readonly scheduler: SimulatedScheduler;
  readonly disk: SimulatedDisk;
  /** Kills the process or cuts the power. */
  readonly crash: () => void;
}

/** The fault hits one of the next calls whose description matches. Frequent calls have a longer range. */
type Moment = readonly [pattern: RegExp, range: number];

const MOMENTS: Readonly<Record<string, Moment>> = {
  commit: [/^sync write/, 30],
  'wal-creation': [/^metadata sync .*\/wal$/, 2],
  // A checkpoint syncs a segment, and so does the eviction of its file descriptor.
  'segment-sync': [/^sync sync .*\.log$/, 6],
  'segment-open': [/^open .*\.log$/, 30],
  'directory-sync': [/^metadata sync/, 20],
  rename: [/^metadata rename/, 8],
  removal: [/^metadata (remove|rename) .*\.log/, 3],
  checkpoint: [/checkpoint/, 16],
  index: [/(snapshot|index)$/, 40],
  read: [/^read/, 30],
};

const EFFECTS = ['crash', 'late-crash', 'error', 'no-space', 'delay'] as const;

function aimAt([pattern, range]: Moment, { swarm, random, scheduler, disk, crash }: AimTarget): void {
  const effect = swarm.pick(random, EFFECTS, (name) => `aimed-${name}`);
  if (effect === undefined) return;
  const [delayMs, times] = [random.integer(100) / 100, 1 + random.integer(3)];
  disk.faults.at(pattern, random.integer(range), ({ operation, path, description }) => {
    swarm.note(scheduler.clock.monotonic(), `${effect} at "${description}"`);
    if (effect === 'delay') return 30 * delayMs;
    if (effect === 'error') disk.faults.fail({ operation, path });
    else if (effect === 'no-space') disk.faults.fail({ operation: 'write', code: 'NO_SPACE', times });
    else scheduler.clock.setTimer(effect === 'crash' ? 0 : delayMs, crash);
    return 0;
  });
}
