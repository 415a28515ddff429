// Aims faults at the disk calls that matter. A fault at a random time rarely hits such a call, because most
// of the time is spent elsewhere.
import type { SeededRandom, SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import type { Swarm } from './swarm.ts';

/**
 * Aims at some upcoming disk calls. Only the first crash or error happens, so that it can take effect. The
 * swarm determines the possible calls and effects.
 * @param inRecovery also aims at any one of the first calls of a process
 */
export function aimFaults(target: AimTarget, inRecovery = false): void {
  const { swarm, random, scheduler, disk } = target;
  const moments = Object.entries(MOMENTS).filter(([name, [, range]]) =>
    swarm.enables(`at-${name}`, range < 10 ? 0.7 : 0.3),
  );
  let hasHit = false;
  for (const [pattern, range] of [
    ...moments.map(([, moment]) => moment),
    ...(inRecovery ? [ANY_CALL] : []),
  ]) {
    const effect = swarm.pick(random, EFFECTS, (name) => `aimed-${name}`) ?? 'kill';
    const [delayMs, times] = [random.integer(100) / 100, 1 + random.integer(3)];
    disk.faults.at(pattern, random.integer(range), ({ operation, path, description }) => {
      if (hasHit) return 0;
      swarm.note(scheduler.clock.monotonic(), `${effect} at "${description}"`);
      if (effect === 'delay') return 30 * delayMs;
      hasHit = true;
      if (effect === 'error') disk.faults.fail({ operation, path });
      else if (effect === 'no-space') disk.faults.fail({ operation: 'write', code: 'NO_SPACE', times });
      else scheduler.clock.setTimer(times === 1 ? delayMs : 0, () => target.crash(effect));
      if (effect === 'error' || effect === 'no-space') target.onError?.();
      return 0;
    });
  }
}

interface AimTarget {
  readonly swarm: Swarm;
  readonly random: SeededRandom;
  readonly scheduler: SimulatedScheduler;
  readonly disk: SimulatedDisk;
  /** Called during the disk call, or shortly after it. */
  readonly crash: (how: 'kill' | 'power-cut') => void;
  readonly onError?: () => void;
}

/**
 * The fault hits one of the next calls whose description matches. Frequent calls have a longer range, and
 * fewer seeds aim at them.
 */
type Moment = readonly [pattern: RegExp, range: number];

const MOMENTS: Readonly<Record<string, Moment>> = {
  commit: [/^sync write/, 30],
  'wal-creation': [/^metadata sync .*\/wal$/, 2],
  // A checkpoint syncs a segment, and so does the eviction of its file descriptor.
  'segment-sync': [/^sync sync .*\.log$/, 6],
  'segment-open': [/^open .*\.log$/, 30],
  'directory-sync': [/^metadata sync/, 30],
  rename: [/^metadata rename/, 12],
  removal: [/^metadata (remove|rename) .*\.log/, 3],
  checkpoint: [/checkpoint/, 30],
  index: [/(snapshot|index)$/, 40],
  read: [/^read/, 30],
};

const ANY_CALL: Moment = [/./, 80];

const EFFECTS = ['kill', 'kill', 'power-cut', 'error', 'error', 'no-space', 'delay'] as const;
