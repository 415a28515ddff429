// Opens the owner records of a backup, which an earlier release can have written, or can have lacked.
//
// Invariant: a backup of an earlier format has an owner even without a record, so that no other cluster
// continues it, and then deletes its cycles.
import { formatAddress } from '@moldau/runtime';
import { type OwnerRecord, OwnerRecords } from '../owner/owner-records.ts';
import { hasEarlierFormat } from './backup-cipher.ts';
import { readMetadata } from './backup-point.ts';
import type { BackupStore } from './backup-store.ts';
import { isDamage } from './manifest.ts';

export function openOwnerRecords(store: BackupStore): OwnerRecords {
  const { objects, cipher } = store;
  return new OwnerRecords(objects, {
    seal: (key, record) => cipher.seal(key, Buffer.from(JSON.stringify(record))),
    async open(key, stored) {
      if (!hasEarlierFormat(stored))
        return { record: JSON.parse(Buffer.from(cipher.open(key, stored)).toString()) as unknown };
      const { convertOwnerRecord } = await import('@moldau/migrations/backup/from-3');
      return convertOwnerRecord(key, stored, cipher);
    },
    inferRecord: () => inferRecord(store),
  });
}

/** The epoch is below every node's, so the newest point decides which node of the cluster continues. */
async function inferRecord(store: BackupStore): Promise<OwnerRecord | undefined> {
  if (!(await store.hasEarlierObjects())) return undefined;
  for (const cycle of (await store.listCycles()).reverse()) {
    let { head } = await store.readLastValid(cycle, 0, Infinity);
    while (head?.point) {
      try {
        const { clusterId, brokers } = (await readMetadata(store, head)).image;
        const address = [...brokers.values()].map((broker) => formatAddress(broker)).join(', ');
        const { backupId } = head;
        return {
          sequence: 0,
          kind: 'claim',
          epoch: -1,
          backupId,
          token: '',
          address,
          clusterIds: [clusterId],
        };
      } catch (error) {
        if (!isDamage(error)) throw error;
        ({ head } = await store.readLastValid(cycle, 0, head.point.metadata.sequence));
      }
    }
  }
  return undefined;
}
