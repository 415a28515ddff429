// Keeps a broker that has lost its disk from starting as a new cluster beside its backup. Applications would
// create their topics again, and the new records could not be merged with a later restore. A new broker also
// refuses a store that cannot hold a backup. A broker that has data starts without the store.
//
// Invariant: the check writes nothing to the data directory, so a restore can use it.
import { shellQuote } from '@moldau/primitives/shell-quote';
import { type Clock, type Disk, ObjectStoreError, probeObjectStore, type Random } from '@moldau/runtime';
import { openBackupLocation } from './backup-location.ts';
import type { BackupSpec } from './broker-host.ts';

interface Deps {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
}

/**
 * @param isMoveTarget if true, the location may have a backup, which is that of the source
 * @throws Error if the data directory is new, unless the store works and has no backup
 */
export async function checkEmptyDisk(
  data: string,
  backup: BackupSpec,
  deps: Deps,
  isMoveTarget: boolean,
): Promise<void> {
  if (await deps.disk.exists(`${data}/metadata`)) return;
  const { location, endpoint, secret } = backup;
  const isUsed = await inspectStore(backup, deps).catch((error: unknown) => {
    if (!(error instanceof ObjectStoreError)) throw error;
    throw new Error(`the first start of ${data} needs a working --backup. ${error.message}`, {
      cause: error,
    });
  });
  if (!isUsed || isMoveTarget) return;
  const command = [
    `moldau restore ${shellQuote(location)} --data ${shellQuote(data)}`,
    ...(endpoint === undefined ? [] : [`--s3-endpoint ${shellQuote(endpoint)}`]),
    ...(secret === undefined ? [] : ['--backup-key-file FILE']),
  ];
  throw new Error(
    `the data directory ${data} has no data, but ${location} has a backup. Run "${command.join(' ')}", ` +
      'start the broker again, and run "moldau takeover". For a new cluster, pass an empty location to --backup.',
  );
}

/** Returns true if the location has a backup. Otherwise it probes the store. */
async function inspectStore(backup: BackupSpec, deps: Deps): Promise<boolean> {
  const objects = await openBackupLocation(backup, deps);
  try {
    const { hasBackup } = await import('@moldau/broker/backup');
    if (await hasBackup(objects)) return true;
    await probeObjectStore(objects, deps, { mustDelete: true });
    return false;
  } finally {
    objects.close();
  }
}
