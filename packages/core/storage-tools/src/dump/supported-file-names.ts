// The supported file names, for help and error messages. A separate module, so that printing help does not
// load the dump code.
export const SUPPORTED_FILE_NAMES =
  '.log, .index, .timeindex, .txnindex, .snapshot, .checkpoint, .wal and .metadata files, leader-epoch-checkpoint, *-offset-checkpoint, partition.metadata, checkpoint';
