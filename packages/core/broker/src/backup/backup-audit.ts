// Finds missing objects without downloading any data, and deletes expired cycles.
//
// The last manifest of a cycle has an inventory, which is compared with a listing. A failed round can
// leave objects that no inventory has. Only then are the manifests read, once for each set of leftovers.
//
// Invariant: only entire cycles are deleted, and only if a later one is complete and has a point that
// is at least as old as the retention period. The newest restorable point is therefore never deleted.
import { type BackupStore, catchBackupError } from './backup-store.ts';
import {
  addToInventory,
  BackupError,
  damageError,
  dataKey,
  EMPTY_INVENTORY,
  cyclePrefix,
  listPointObjects,
  manifestKey,
  sequenceOf,
  type StoredManifest,
} from './manifest.ts';

/** The methods throw an ObjectStoreError. */
export class BackupAudit {
  readonly #store: BackupStore;
  /** The checksum of the objects that failed rounds have left, by cycle. */
  readonly #leftovers = new Map<number, number>();

  constructor(store: BackupStore) {
    this.#store = store;
  }

  /** Returns an error if an object before `head` is missing or has a wrong size. */
  async findDamage(head: StoredManifest): Promise<BackupError | undefined> {
    const { cycle, sequence, inventory } = head;
    const prefix = cyclePrefix(cycle);
    const dataSizes = new Map<string, number>();
    let listed = EMPTY_INVENTORY;
    let nextManifest = 0;
    for await (const page of this.#store.listObjects(cycle, '')) {
      for (const { key, bytes } of page) {
        if (sequenceOf(key)! > sequence || key === manifestKey(cycle, sequence)) continue;
        listed = addToInventory(listed, { key: this.#store.toStoredNames(key), bytes });
        if (key.startsWith(`${prefix}data/`)) dataSizes.set(key, bytes);
        else if (sequenceOf(key) === nextManifest) nextManifest += 1;
      }
    }
    if (nextManifest < sequence) return damageError(manifestKey(cycle, nextManifest), 'is missing');
    const difference = listed.checksum ^ inventory.checksum;
    if (difference === 0 || difference === this.#leftovers.get(cycle)) return undefined;
    const damage = await this.#checkChain(head, dataSizes).catch(catchBackupError);
    if (damage !== undefined) return damage;
    if (listed.count <= inventory.count)
      return new BackupError(
        'DAMAGED',
        `An object of an earlier point in ${prefix} is missing or truncated.`,
      );
    this.#leftovers.set(cycle, difference);
    return undefined;
  }

  /** Deletes the cycles that no restore to `oldestMs` or later needs, and returns their numbers. */
  async expire(backupId: string, oldestMs: number): Promise<number[]> {
    const cycles = await this.#store.listCycles();
    let expiredCount = 0;
    for (let index = 1; index < cycles.length; index++) {
      const head = await this.#store.readHead(cycles[index]!).catch(catchBackupError);
      if (head instanceof BackupError || head?.backupId !== backupId || head.point === null) continue;
      if (head.point.firstTimeMs > oldestMs) break;
      // An earlier cycle can have the only copy of an unread partition.
      if (head.point.unread.length === 0 && (await this.findDamage(head)) === undefined) expiredCount = index;
    }
    const expired = cycles.slice(0, expiredCount);
    for (const cycle of expired) {
      await this.#store.removeCycle(cycle);
      this.#leftovers.delete(cycle);
    }
    return expired;
  }

  async #checkChain(head: StoredManifest, dataSizes: ReadonlyMap<string, number>): Promise<undefined> {
    for await (const { cycle, objects, point } of this.#store.readChain(head)) {
      for (const object of [...objects, ...listPointObjects(point)]) {
        const key = dataKey(cycle, object);
        if (dataSizes.get(key) !== object.bytes)
          throw damageError(key, dataSizes.has(key) ? 'has a wrong size' : 'is missing');
      }
    }
  }
}
