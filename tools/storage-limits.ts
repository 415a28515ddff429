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
      ['limit', 'default', 'when it is reached'],
      [
        ['write-ahead log', megabytes(settings.walMaxBytes), 'commits wait for a checkpoint'],
        [
          'records in memory that are not yet in a segment',
          megabytes(settings.pressureBytes),
          'producer connections are paused until half of the data is written',
        ],
        ['the same, hard limit', megabytes(settings.unwrittenMaxBytes), 'KAFKA_STORAGE_ERROR'],
        ['recent records cached in memory', megabytes(settings.tailMaxBytes), 'the oldest are evicted'],
        ['read cache for segment data', megabytes(settings.readCacheBytes), 'the oldest are evicted'],
        [
          'open segment files',
          `${settings.maxOpenFiles}, or an eighth of the open file limit if that limit is below 8,160`,
          'the least recently used file is closed',
        ],
        [
          'segments smaller than 64 KB, per partition',
          String(MANY_SEGMENTS),
          'further segments hold at least 64 KB, regardless of `segment.ms`, `segment.bytes` and timestamps',
        ],
      ],
    );
  },
  'storage limits of a cluster': () => {
    const settings = DEFAULT_SHARED_LOG_SETTINGS;
    return markdownTable(
      ['limit', 'default', 'when it is reached'],
      [
        [
          'records in memory that are not yet committed in PostgreSQL',
          megabytes(settings.pressureBytes),
          'producer connections are paused until half of the data is committed',
        ],
        ['the same, hard limit', megabytes(settings.unwrittenMaxBytes), 'KAFKA_STORAGE_ERROR'],
        ['recent records cached in memory', megabytes(settings.tailMaxBytes), 'the oldest are evicted'],
        [
          'read cache for object storage',
          megabytes(settings.readCacheBytes + settings.objectBlockBytes),
          'the least recently used are evicted',
        ],
        [
          'records stored inline in PostgreSQL',
          `${megabytes(settings.inlineMaxBytes)} per commit, ${megabytes(settings.inlineBytesPerSecond)} per second`,
          'further records are written to object storage first',
        ],
        [
          'records in the PostgreSQL journal, also held in memory',
          megabytes(settings.settleBytes),
          'the journal is materialized; at twice the limit, commits wait for that',
        ],
        [
          'size of an object of new records; of a merged object',
          `${megabytes(settings.objectMaxBytes)}; ${megabytes(settings.mergedMaxBytes)}`,
          'a new object is started',
        ],
        ['concurrent uploads', String(settings.maxUploads), 'records wait for the next upload'],
      ],
    );
  },
};
