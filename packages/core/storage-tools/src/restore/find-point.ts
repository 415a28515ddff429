// Chooses the point of a backup that a restore uses.
//
// A cycle gets points until the next one has its first, and a former owner can store some after that. From
// its first point on, a later cycle therefore takes precedence:
//
//   cycle 1   09:00 ---------------- 10:07          --at 10:04 gets cycle 1
//   cycle 2                   10:05 ------- 11:00   --at 10:06 gets cycle 2
//
// Invariant: damage never makes a restore fall back to an earlier point by itself. The error names the last
// usable time, and the operator decides.
import {
  BackupError,
  type BackupPoint,
  type BackupStore,
  catchBackupError,
  damageError,
  dataKey,
  type Cycle,
  cyclePrefix,
  listPointObjects,
  MAX_POINT_INTERVAL_MS,
  pointTimeOf,
  sequenceOf,
  type StoredManifest,
} from '@moldau/broker/backup';

/** Allows for a slow upload and for different clocks. */
const SUSPICIOUS_SILENCE_MS = MAX_POINT_INTERVAL_MS + 60_000;

/**
 * Returns a manifest whose point is the last one at or before `atMs`.
 * @throws BackupError or ObjectStoreError
 */
export async function findPoint(
  store: BackupStore,
  cycles: readonly Cycle[],
  atMs: number,
): Promise<StoredManifest> {
  let earliestMs: number | undefined;
  for (const { cycle, head, damage } of cycles.toReversed()) {
    const point = head?.point ?? null;
    if (point === null) {
      // The damaged manifest can have had a point, unless the time is within an earlier cycle.
      const isCovered = cycles.some((other) => other.cycle < cycle && pointTimeOf(other.head) >= atMs);
      if (damage !== undefined && !isCovered) throw await explainDamage(store, cycles, damage, cycle);
      continue;
    }
    earliestMs = point.firstTimeMs;
    if (point.firstTimeMs > atMs) continue;
    const found = point.timeMs <= atMs ? { head, damage } : await store.findAtTime(head!, atMs);
    if (found.damage === undefined || pointTimeOf(found.head) === atMs) return found.head!;
    throw await explainDamage(store, cycles, found.damage, cycle);
  }
  throw earliestMs === undefined
    ? noBackupError(store)
    : new BackupError(
        'NO_POINT',
        `The backup in ${store.objects.name} has no point at or before ${formatTime(atMs)}. Its earliest ` +
          `point is ${formatTime(earliestMs)}.`,
      );
}

export const noBackupError = ({ objects }: BackupStore): BackupError =>
  new BackupError(
    'NO_POINT',
    `There is no complete backup in ${objects.name}. Check the location. A new backup can be restored once ` +
      'the broker has logged backup.full_copy_completed.',
  );

/**
 * Returns the cycles that have a manifest, oldest first.
 * @throws BackupError if the key or the format is wrong or several backups are mixed, or ObjectStoreError
 */
export async function readCycles(store: BackupStore): Promise<Cycle[]> {
  const cycles: Cycle[] = [];
  for (const cycle of await store.listCycles()) {
    const found = await store.readLastValid(cycle, 0, Infinity);
    if ((found.head ?? found.damage) !== undefined) cycles.push(found);
  }
  const [first, ...others] = cycles.flatMap(({ head }) => head ?? []);
  const foreign = others.find(({ backupId }) => backupId !== first!.backupId);
  if (foreign === undefined) return cycles;
  const describe = ({ cycle, location }: StoredManifest): string =>
    `${store.toStoredNames(cyclePrefix(cycle))} (written to ${JSON.stringify(location)})`;
  throw new BackupError(
    'DAMAGED',
    `In ${store.objects.name}, ${describe(first!)} and ${describe(foreign)} belong to different backups. ` +
      'Remove the wrong one.',
  );
}

/** No key shows that the newest objects were deleted, or that the whole backup was replaced. */
export function listWarnings(
  store: BackupStore,
  cycles: readonly Cycle[],
  manifest: StoredManifest,
  wantedMs: number,
): string[] {
  const warnings: string[] = [];
  const silenceMs = wantedMs - pointTimeOf(manifest);
  // Such a release also stored no point while nothing changed.
  if (manifest.predatesEncryption === true)
    warnings.push(
      'This point is from a release that did not encrypt its backup, so anyone who can write to the store ' +
        'can have changed it.',
    );
  else if (silenceMs > SUSPICIOUS_SILENCE_MS)
    warnings.push(
      `The backup has no point between ${formatTime(pointTimeOf(manifest))} and ${formatTime(wantedMs)}. ` +
        `A broker stores one at least every ${MAX_POINT_INTERVAL_MS / 60_000} minutes. If it ran longer, ` +
        'its backup was failing, or the newer points were deleted.',
    );
  if (manifest.location !== store.objects.name)
    warnings.push(`This backup was written to ${manifest.location}. Check that it is the right one.`);
  if (cycles.some(({ head }) => head !== undefined && head.ownerEpoch > manifest.point!.ownerEpoch))
    warnings.push('This point is from before a takeover. "moldau backup list" shows the later history.');
  return warnings;
}

/**
 * Keeps a store from replacing an encrypted backup with a forged one of an earlier format. The key must have
 * encrypted a later cycle of the same backup, or a config of the point.
 * @throws BackupError `WRONG_KEY`
 */
export function checkKeyIsUsed(store: BackupStore, cycles: readonly Cycle[], point: BackupPoint): void {
  if (store.cipher.secret === undefined || point.metadata.hasDecryptedConfig) return;
  const manifests = [point.manifest, ...cycles.flatMap(({ head }) => head ?? [])];
  if (manifests.some(({ predatesEncryption }) => predatesEncryption !== true)) return;
  throw new BackupError(
    'WRONG_KEY',
    `The backup in ${store.objects.name} is from a release that encrypted only the password configs, and ` +
      'the key decrypts none. If the broker had such configs, check --backup-key-file. If it had none, ' +
      'restore without that flag. If it ran a later release, the backup is forged: do not restore it.',
  );
}

/** Names the partitions whose newest records the point lacks. */
export function describeUnread({ manifest, image, copies }: BackupPoint): string[] {
  return manifest.point!.unread.map(({ key }) => {
    const [, topicId, partition] = /^(.*)-(\d+)$/.exec(key)!;
    return (
      `The broker could not read ${image.topicNamesById.get(topicId!) ?? topicId}-${partition}. This point lacks ` +
      `its records from offset ${copies.get(key)?.endOffset ?? 0} on, so a transaction can be incomplete.` +
      (copies.has(key)
        ? ''
        : ' A point of an earlier cycle can have them. "moldau backup list" shows its times.')
    );
  });
}

/** Says so if the broker stored the point while it was still uploading the connectors' files. */
export function describeOlderFiles({ point }: StoredManifest): string[] {
  const { timeMs, files } = point!;
  if (files === undefined || (files.scanMs > 0 && timeMs - files.scanMs <= SUSPICIOUS_SILENCE_MS)) return [];
  return [
    files.scanMs === 0
      ? "This point lacks the connectors' files, such as archives, because their first upload was not complete."
      : `This point has the connectors' files of ${formatTime(files.scanMs)}, because their upload was behind.`,
  ];
}

/**
 * Returns the error for a damaged object of `cycle`, with the last usable point before it.
 * @throws ObjectStoreError
 */
export async function explainDamage(
  store: BackupStore,
  cycles: readonly Cycle[],
  cause: BackupError,
  cycle: number,
): Promise<BackupError> {
  let usableMs = -Infinity;
  for (const earlier of cycles.toReversed()) {
    if (earlier.cycle > cycle || usableMs > -Infinity) continue;
    const below = earlier.cycle === cycle ? sequenceOf(cause.objectKey!)! : Infinity;
    usableMs = await findUsableTime(store, earlier.cycle, below, findSuccessionMs(cycles, earlier.cycle));
  }
  const remedy =
    usableMs === -Infinity
      ? 'No earlier point is usable.'
      : `The last usable time is ${formatTime(usableMs)}. Pass it to --at.`;
  return new BackupError(
    'DAMAGED',
    `The backup in ${store.objects.name} is damaged. ${store.toStoredNames(cause.message)} ${remedy} ` +
      '"moldau backup verify" shows all usable points, which can include later ones.',
    { cause },
  );
}

/** Returns the time from which a later cycle takes precedence, or Infinity. */
export function findSuccessionMs(cycles: readonly Cycle[], cycle: number): number {
  const later = cycles.filter((other) => other.cycle > cycle);
  return Math.min(...later.map(({ head }) => head?.point?.firstTimeMs ?? Infinity));
}

/** @throws ObjectStoreError */
export async function listDataSizes(store: BackupStore, cycle: number): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  for await (const page of store.listObjects(cycle, 'data/'))
    for (const { key, bytes } of page) sizes.set(key, bytes);
  return sizes;
}

async function findUsableTime(
  store: BackupStore,
  cycle: number,
  belowSequence: number,
  beforeMs: number,
): Promise<number> {
  const sizes = await listDataSizes(store, cycle);
  const check = async (head: StoredManifest): Promise<undefined> => {
    for await (const { objects } of store.readChain(head))
      for (const object of [...objects, ...listPointObjects(head.point)]) {
        const key = dataKey(cycle, object);
        if (sizes.get(key) !== object.bytes) throw damageError(key, 'is missing');
      }
  };
  for (let below = belowSequence; ;) {
    const { head } = await store.readLastValid(cycle, 0, below);
    if (head === undefined || head.point === null) return -Infinity;
    const damage = await check(head).catch(catchBackupError);
    if (damage === undefined) return Math.min(head.point.timeMs, beforeMs - 1);
    below = sequenceOf(damage.objectKey ?? '') ?? 0;
  }
}

const formatTime = (timeMs: number): string => new Date(timeMs).toISOString();
