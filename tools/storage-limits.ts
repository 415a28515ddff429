// The tables of storage limits, with their default values.
import { DEFAULT_LOCAL_LOG_CONFIG } from '@moldau/broker/log/local/settings.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '@moldau/broker/log/cluster/settings.ts';
import { MANY_SEGMENTS } from '@moldau/broker/log/local/partition/segment-roll.ts';
import { markdownTable } from './replace-section.ts';

const BYTES_PER_MB = 1024 * 1024;
const formatMegabytes = (bytes: number): string => `${bytes / BYTES_PER_MB} MB`;

/** Keyed by section name. */
export const STORAGE_SECTIONS: Readonly<Record<string, () => string>> = {
  'storage limits': () => {
    const config = DEFAULT_LOCAL_LOG_CONFIG;
    return markdownTable(
      ['limit', 'default', 'when it is reached'],
      [
        ['write-ahead log', formatMegabytes(config.walMaxBytes), 'commits wait for a checkpoint'],
        [
          'records in memory that are not yet in a segment',
          formatMegabytes(config.pressureBytes),
          'producer connections are paused until half of the data is written',
        ],
        ['the same, hard limit', formatMegabytes(config.unwrittenMaxBytes), 'KAFKA_STORAGE_ERROR'],
        ['recent records cached in memory', formatMegabytes(config.tailMaxBytes), 'the oldest are evicted'],
        ['read cache for segment data', formatMegabytes(config.readCacheBytes), 'the oldest are evicted'],
        [
          'open segment files',
          `${config.maxOpenFiles}, or an eighth of the open file limit if that limit is below 8,160`,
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
    const config = DEFAULT_CLUSTER_LOG_CONFIG;
    return markdownTable(
      ['limit', 'default', 'when it is reached'],
      [
        [
          'records in memory that are not yet committed in PostgreSQL',
          formatMegabytes(config.pressureBytes),
          'producer connections are paused until half of the data is committed',
        ],
        ['the same, hard limit', formatMegabytes(config.unwrittenMaxBytes), 'KAFKA_STORAGE_ERROR'],
        ['recent records cached in memory', formatMegabytes(config.tailMaxBytes), 'the oldest are evicted'],
        [
          'read cache for object storage',
          formatMegabytes(config.readCacheBytes + config.objectBlockBytes),
          'the least recently used are evicted',
        ],
        [
          'records stored inline in PostgreSQL',
          `${formatMegabytes(config.inlineMaxBytes)} per commit, ${formatMegabytes(config.inlineBytesPerSecond)} per second`,
          'further records are written to object storage first',
        ],
        [
          'records in the PostgreSQL journal, also held in memory',
          formatMegabytes(config.materializeBytes),
          'the journal is materialized; at twice the limit, commits wait for that',
        ],
        [
          'size of an object of new records; of a merged object',
          `${formatMegabytes(config.objectMaxBytes)}; ${formatMegabytes(config.mergedMaxBytes)}`,
          'a new object is started',
        ],
        ['concurrent uploads', String(config.maxUploads), 'records wait for the next upload'],
      ],
    );
  },
};
