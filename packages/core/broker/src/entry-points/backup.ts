// The continuous backup, and what a restore needs to read it.

export { Backup } from '../backup/backup.ts';
export { BackupCipher } from '../backup/backup-cipher.ts';
export { BackupStore, type Download, downloadInOrder } from '../backup/backup-store.ts';
export {
  BackupError,
  damageError,
  dataKey,
  isDamage,
  type PartitionCopy,
  type RecordsObject,
  type StoredPoint,
} from '../backup/manifest.ts';
export { NewHistory } from '../metadata/controller/new-history.ts';
export { decodeMetadata } from '../backup/stored-metadata.ts';
export {
  readTransactionRecord,
  transactionTombstone,
} from '../coordinator/transaction/transaction-records.ts';
export { createMetadataFile } from '../metadata/local/metadata-file.ts';
export { RESTORE_DIRECTORY } from '../process/data-directory.ts';
export { partitionIdKey } from '../storage/partition-log.ts';
