// The tables of storage limits, with their default values.
import { DEFAULT_LOCAL_LOG_SETTINGS } from '@moldau/broker/log/local/settings.ts';
import { DEFAULT_SHARED_LOG_SETTINGS } from '@moldau/broker/log/cluster/settings.ts';
import { MANY_SEGMENTS } from '@moldau/broker/log/local/partition/segment-roll.ts';
import { markdownTable } from './replace-section.ts';

const MB = 1024 * 1024;
const megabytes = (bytes: number): string => `${bytes / MB} MB`;

/** Keyed by section name. */
export const STORAGE_SECTIONS: Readonly<Record<string, () => string>> = {
  'storage limits': () => {
    const settings = DEFAULT_LOCAL_LOG_SETTINGS;
    return markdownTable(
      ['limit', 'default', 'what a full one does'],
      [
        ['write-ahead log', megabytes(settings.walMaxBytes), 'commits wait for a checkpoint'],
        [
          'records in memory and in no segment',
          megabytes(settings.pressureBytes),
          "producers' connections are not read until half of it is written",
        ],
        ['the same, beyond all holding back', megabytes(settings.unwrittenMaxBytes), 'KAFKA_STORAGE_ERROR'],
        ['newest records kept in memory', megabytes(settings.tailMaxBytes), 'the oldest go'],
        ['records read from segments, kept in memory', megabytes(settings.readCacheBytes), 'the oldest go'],
        [
          'open segment files',
          `${settings.maxOpenFiles}; less where the system's limit on open files is below 8,160: an eighth of it`,
          'the one that was not used for the longest time is closed',
        ],
        [
          'segments of a partition that hold less than 64 KB',
          String(MANY_SEGMENTS),
          'the next ones hold at least that, whatever `segment.ms`, `segment.bytes` and timestamps say',
        ],
      ],
    );
  },
  'storage limits of a cluster': () => {
    const settings = DEFAULT_SHARED_LOG_SETTINGS;
    return markdownTable(
      ['limit', 'default', 'what a full one does'],
      [
        [
          'records in memory that PostgreSQL has not confirmed',
          megabytes(settings.pressureBytes),
          "producers' connections are not read until half of it is",
        ],
        ['the same, beyond all holding back', megabytes(settings.unwrittenMaxBytes), 'KAFKA_STORAGE_ERROR'],
        ['newest records kept in memory', megabytes(settings.tailMaxBytes), 'the oldest go'],
        [
          'records read from the store, kept in memory',
          megabytes(settings.readCacheBytes + settings.objectBlockBytes),
          'those that were not read for the longest time go',
        ],
        [
          'records that PostgreSQL itself takes',
          `${megabytes(settings.inlineMaxBytes)} a commit, ${megabytes(settings.inlineBytesPerSecond)} a second`,
          'the others are written to the object store first',
        ],
        [
          'records that lie in the journal of PostgreSQL, and in memory beside it',
          megabytes(settings.settleBytes),
          'they are put where they belong; with twice as many commits wait for that',
        ],
        [
          'one object of new records; of merged ones',
          `${megabytes(settings.objectMaxBytes)}; ${megabytes(settings.mergedMaxBytes)}`,
          'another one begins',
        ],
        ['objects being written', String(settings.maxUploads), 'records wait for the next one'],
      ],
    );
  },
};
