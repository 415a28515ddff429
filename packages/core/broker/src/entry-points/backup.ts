// The continuous backup, and what a restore needs to read it.

export { Backup } from '../backup/backup.ts';
export { BackupCipher } from '../backup/backup-cipher.ts';
export { BackupAudit } from '../backup/backup-audit.ts';
export { BackupPoint, type OnDownload, parseBatches, readMetadata } from '../backup/backup-point.ts';
export {
  BackupStore,
  catchBackupError,
  type Download,
  downloadInOrder,
  hasBackup,
  type Cycle,
} from '../backup/backup-store.ts';
export {
  type CopiedFile,
  digestPiece,
  listPieces,
  type Piece,
  pieceKey,
  readFileIndex,
  readPiece,
} from '../backup/file-index.ts';
export {
  BackupError,
  damageError,
  dataKey,
  type ChunkedBatches,
  type DataObject,
  cyclePrefix,
  isDamage,
  listPointObjects,
  manifestKey,
  MAX_POINT_INTERVAL_MS,
  type PartitionCopy,
  pointTimeOf,
  sequenceOf,
  splitChunks,
  type StoredManifest,
  type StoredPoint,
} from '../backup/manifest.ts';
export { type SecretFiles, SECURITY_DIRECTORY } from '../backup/stored-metadata.ts';
export {
  readTransactionRecord,
  transactionTombstone,
} from '../coordinator/transaction/transaction-records.ts';
export { createMetadataFile } from '../metadata/local/metadata-file.ts';
export { OWNER_FILE, OwnerFile } from '../owner/owner-file.ts';
export { makeDataPrivate, RESTORE_DIRECTORY } from '../process/data-directory.ts';
export { SECRETS_KEY_FILE } from '../security/secrets-key.ts';
export { partitionIdKey } from '../storage/partition-log.ts';
export { CLOCK_FILE, saveClockCheckpoint } from '../storage/time/local-clock.ts';
