// Restores, lists and verifies a continuous backup.

export { type BackupReport, inspectBackup } from './inspect-backup.ts';
export { restore, type RestoreOptions, type RestoreReport } from './restore.ts';
export { retryWhileUnavailable, type RetryOptions } from './retrying-store.ts';
