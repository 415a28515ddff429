// Turns the validated config of a file sink into the options of its writers.

import type { Clock, Random } from '@moldau/runtime';
import type { ArchiveSettings } from './archive-settings.ts';
import type { ArchiveOptions, Rotation } from './archive-writer.ts';
import { parseColumns, type Table } from './columns.ts';
import type { FileFormat } from './file-format.ts';
import { byteLines, csv, jsonLines, textLines } from './line-format.ts';
import {
  byFields,
  byKafkaPartition,
  byTime,
  DAILY,
  fieldTimestamp,
  HOURLY,
  type Partitioner,
  recordTimestamp,
  type TimestampExtractor,
  TimeZone,
} from './partitioner.ts';
import { formatBySchema } from './schema-columns.ts';

export type ArchivePlan = Pick<
  ArchiveOptions,
  'formatOf' | 'partitioner' | 'fileName' | 'nulls' | 'rotation'
>;

const DEFAULT_ROTATE_MS = 60_000;

/**
 * Builds the writer options.
 *
 * @param gzipLevel applies if `gzip` is set. -1 is zlib's default.
 */
export async function archivePlan(
  settings: ArchiveSettings,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  gzipLevel = -1,
): Promise<ArchivePlan> {
  const zone = new TimeZone(settings.timezone);
  const extract = createExtractor(settings, clock);
  return {
    formatOf: await selectFormat(settings, random, settings.gzip ? gzipLevel : undefined),
    partitioner: createPartitioner(settings, zone, extract),
    fileName: createFileName(settings),
    nulls: settings['behavior.on.null.values'],
    rotation: createRotation(settings, zone, extract),
  };
}

/** The Parquet library is loaded only when it is needed. */
async function selectFormat(
  settings: ArchiveSettings,
  random: Random,
  gzipLevel: number | undefined,
): Promise<ArchivePlan['formatOf']> {
  const { columns, 'file.conventions': conventions } = settings;
  const table = columns === undefined ? undefined : (parseColumns(columns) as Table);
  const always = (format: FileFormat) => (): FileFormat => format;
  const withColumns = (create: (table: Table) => FileFormat): ArchivePlan['formatOf'] =>
    table === undefined ? formatBySchema(create, settings['schema.compatibility']) : always(create(table));
  switch (settings['format.class']) {
    case 'json': {
      const own = conventions === 'moldau';
      const style = { plainDecimals: settings['json.decimal.format'] === 'NUMERIC', isoTimes: own };
      return always(jsonLines({ extension: own ? '.jsonl' : '.json', gzipLevel }, style, table));
    }
    case 'text':
      return always(textLines({ extension: '.txt', gzipLevel }));
    case 'bytes': {
      const separator = (settings['format.bytearray.separator'] ?? '\n')
        .replaceAll(String.raw`\n`, '\n')
        .replaceAll(String.raw`\r`, '\r');
      return always(byteLines({ extension: settings['format.bytearray.extension'], gzipLevel }, separator));
    }
    case 'csv':
      return withColumns((each) => csv(each, { extension: '.csv', gzipLevel }));
    case 'parquet': {
      const { parquet } = await import('./parquet-format.ts');
      const options = { codec: settings['parquet.codec'], codecInName: conventions === 'confluent-s3' };
      return withColumns((each) => parquet(each, options));
    }
    default: {
      const { avro } = await import('./avro-format.ts');
      const options = { codec: settings['avro.codec'], randomBytes: (count: number) => random.bytes(count) };
      return withColumns((each) => avro(each, options));
    }
  }
}

function createExtractor(settings: ArchiveSettings, clock: Clock): TimestampExtractor {
  const field = settings['timestamp.field'];
  const extractor = settings['timestamp.extractor'] ?? (field === undefined ? 'Record' : 'RecordField');
  if (extractor === 'Wallclock') return () => clock.now();
  return extractor === 'Record' ? recordTimestamp : fieldTimestamp(field ?? 'timestamp');
}

function createPartitioner(
  settings: ArchiveSettings,
  zone: TimeZone,
  extract: TimestampExtractor,
): Partitioner {
  switch (settings['partitioner.class']) {
    case 'none':
      return () => '';
    case 'partition':
      return byKafkaPartition;
    case 'field':
      return byFields(settings['partition.field.name']!);
    case 'hourly':
      return byTime({ pattern: HOURLY, durationMs: 3_600_000, zone }, extract);
    case 'daily':
      return byTime({ pattern: DAILY, durationMs: 86_400_000, zone }, extract);
    default: {
      const durationMs = Math.max(1, settings['partition.duration.ms'] ?? 1);
      return byTime({ pattern: settings['path.format'] ?? HOURLY, durationMs, zone }, extract);
    }
  }
}

/** Confluent's S3 sink names a file by its first offset. Its HDFS sink adds the last offset, and so do we. */
function createFileName(settings: ArchiveSettings): ArchivePlan['fileName'] {
  const pad = (offset: number): string =>
    String(offset).padStart(settings['filename.offset.zero.pad.width'], '0');
  const withLast = settings['file.conventions'] !== 'confluent-s3';
  return ({ topic, partition }, first, last) =>
    [topic, partition, pad(first), ...(withLast ? [pad(last)] : [])].join(settings['file.delim']);
}

function createRotation(settings: ArchiveSettings, zone: TimeZone, extract: TimestampExtractor): Rotation {
  const scheduleMs = settings['rotate.schedule.interval.ms'];
  const intervalMs = settings['rotate.interval.ms'] ?? (scheduleMs === undefined ? DEFAULT_ROTATE_MS : -1);
  // Confluent's connectors measure the interval with the time partitioner's extractor.
  const byRecordTime =
    settings['file.conventions'] !== 'moldau' &&
    ['time', 'hourly', 'daily'].includes(settings['partitioner.class']) &&
    settings['timestamp.extractor'] !== 'Wallclock';
  return {
    records: settings['flush.size'],
    bytes: settings['flush.bytes'],
    ageMs: intervalMs > 0 && !byRecordTime ? intervalMs : Infinity,
    span: intervalMs > 0 && byRecordTime ? { ms: intervalMs, extract } : undefined,
    schedule:
      scheduleMs !== undefined && scheduleMs > 0 ? (now) => zone.nextScheduled(now, scheduleMs) : undefined,
  };
}
