// Chooses the point of a backup that a restore uses.
//
// Invariant: damage never makes a restore fall back to an earlier point by itself. The error names the last
// usable time, and the operator decides.
import { BackupError, type BackupStore, isDamage, type StoredPoint } from '@moldau/broker/backup';

export interface FoundPoint extends StoredPoint {
  readonly generation: number;
}

/** A position in a backup. */
interface ManifestId {
  readonly generation: number;
  readonly sequence: number;
}

interface GenerationScan {
  readonly point: FoundPoint | undefined;
  /** The time of the first point after the requested time. */
  readonly laterMs: number | undefined;
  /** Set if the scan ended at damage, behind which there could be a better point. */
  readonly damage: BackupError | undefined;
}

/**
 * Returns the last point at or before `atMs`.
 * @throws BackupError or ObjectStoreError
 */
export async function findPoint(store: BackupStore, atMs: number): Promise<FoundPoint> {
  let earliestMs: number | undefined;
  let damage: BackupError | undefined;
  for (const generation of (await store.listGenerations()).reverse()) {
    const scan = await scanGeneration(store, generation, atMs, Infinity);
    if (scan.damage !== undefined) damage = scan.damage;
    // Damage in a later generation is irrelevant if this one goes on beyond the requested time.
    else if (scan.laterMs !== undefined || scan.point?.timeMs === atMs) damage = undefined;
    earliestMs = scan.laterMs ?? earliestMs;
    if (scan.point === undefined) continue;
    if (damage === undefined) return scan.point;
    throw damagedBackupError(store, damage, scan.point);
  }
  if (damage !== undefined) throw damagedBackupError(store, damage, undefined);
  throw new BackupError(
    'NO_POINT',
    earliestMs === undefined
      ? `There is no complete backup in ${store.objects.name}. Check the location. A new backup can be ` +
          'restored once the broker has logged backup.full_copy_completed.'
      : `The backup in ${store.objects.name} has no point at or before ${formatTime(atMs)}. Its earliest ` +
          `point is ${formatTime(earliestMs)}.`,
  );
}

/**
 * Returns the error for a damaged data object, with the last point before the manifest that added it.
 * @throws ObjectStoreError
 */
export async function explainDamage(
  store: BackupStore,
  damage: BackupError,
  damaged: ManifestId,
): Promise<BackupError> {
  for (const generation of (await store.listGenerations()).reverse()) {
    if (generation > damaged.generation) continue;
    const belowSequence = generation === damaged.generation ? damaged.sequence : Infinity;
    const { point } = await scanGeneration(store, generation, Infinity, belowSequence);
    if (point !== undefined) return damagedBackupError(store, damage, point);
  }
  return damagedBackupError(store, damage, undefined);
}

async function scanGeneration(
  store: BackupStore,
  generation: number,
  atMs: number,
  belowSequence: number,
): Promise<GenerationScan> {
  let point: FoundPoint | undefined;
  try {
    for await (const manifest of store.readManifests(generation, 0)) {
      if (manifest.sequence >= belowSequence) break;
      if (manifest.point?.sequence !== manifest.sequence) continue;
      if (manifest.point.timeMs > atMs) return { point, laterMs: manifest.point.timeMs, damage: undefined };
      point = { ...manifest.point, generation };
      if (point.timeMs === atMs) break;
    }
  } catch (error) {
    if (!isDamage(error)) throw error;
    return { point, laterMs: undefined, damage: error };
  }
  return { point, laterMs: undefined, damage: undefined };
}

function damagedBackupError(
  store: BackupStore,
  cause: BackupError,
  usable: FoundPoint | undefined,
): BackupError {
  const remedy =
    usable === undefined
      ? 'No earlier point is usable.'
      : `The last usable time is ${formatTime(usable.timeMs)}. Pass it to --at.`;
  return new BackupError(
    'DAMAGED',
    `The backup in ${store.objects.name} is damaged. ${cause.message} ${remedy}`,
    { cause },
  );
}

const formatTime = (timeMs: number): string => new Date(timeMs).toISOString();
