// Turns the validated config of a file sink into the options of its writers.

import type { Clock, Random } from '@moldau/runtime';
import type { ArchiveConfig } from './archive-settings.ts';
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
  'getFormat' | 'partitioner' | 'fileName' | 'nulls' | 'rotation'
>;

const DEFAULT_ROTATE_MS = 60_000;

/**
 * Builds the writer options.
 *
 * @param gzipLevel applies if `gzip` is set. -1 is zlib's default.
 */
export async function createArchivePlan(
  config: ArchiveConfig,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  gzipLevel = -1,
): Promise<ArchivePlan> {
  const zone = new TimeZone(config.timezone);
  const extract = createExtractor(config, clock);
  return {
    getFormat: await selectFormat(config, random, config.gzip ? gzipLevel : undefined),
    partitioner: createPartitioner(config, zone, extract),
    fileName: createFileName(config),
    nulls: config['behavior.on.null.values'],
    rotation: createRotation(config, zone, extract),
  };
}

/** The Parquet library is loaded only when it is needed. */
async function selectFormat(
  config: ArchiveConfig,
  random: Random,
  gzipLevel: number | undefined,
): Promise<ArchivePlan['getFormat']> {
  const { columns, 'file.conventions': conventions } = config;
  const table = columns === undefined ? undefined : (parseColumns(columns) as Table);
  const always = (format: FileFormat) => (): FileFormat => format;
  const withColumns = (create: (table: Table) => FileFormat): ArchivePlan['getFormat'] =>
    table === undefined ? formatBySchema(create, config['schema.compatibility']) : always(create(table));
  switch (config['format.class']) {
    case 'json': {
      const isMoldau = conventions === 'moldau';
      const style = { plainDecimals: config['json.decimal.format'] === 'NUMERIC', isoTimes: isMoldau };
      return always(jsonLines({ extension: isMoldau ? '.jsonl' : '.json', gzipLevel }, style, table));
    }
    case 'text':
      return always(textLines({ extension: '.txt', gzipLevel }));
    case 'bytes': {
      const separator = (config['format.bytearray.separator'] ?? '\n')
        .replaceAll(String.raw`\n`, '\n')
        .replaceAll(String.raw`\r`, '\r');
      return always(byteLines({ extension: config['format.bytearray.extension'], gzipLevel }, separator));
    }
    case 'csv':
      return withColumns((item) => csv(item, { extension: '.csv', gzipLevel }));
    case 'parquet': {
      const { parquet } = await import('./parquet-format.ts');
      const options = { codec: config['parquet.codec'], codecInName: conventions === 'confluent-s3' };
      return withColumns((item) => parquet(item, options));
    }
    default: {
      const { avro } = await import('./avro-format.ts');
      const options = { codec: config['avro.codec'], randomBytes: (count: number) => random.bytes(count) };
      return withColumns((item) => avro(item, options));
    }
  }
}

function createExtractor(config: ArchiveConfig, clock: Clock): TimestampExtractor {
  const field = config['timestamp.field'];
  const extractor = config['timestamp.extractor'] ?? (field === undefined ? 'Record' : 'RecordField');
  if (extractor === 'Wallclock') return () => clock.now();
  return extractor === 'Record' ? recordTimestamp : fieldTimestamp(field ?? 'timestamp');
}

function createPartitioner(
  config: ArchiveConfig,
  zone: TimeZone,
  extract: TimestampExtractor,
): Partitioner {
  switch (config['partitioner.class']) {
    case 'none':
      return () => '';
    case 'partition':
      return byKafkaPartition;
    case 'field':
      return byFields(config['partition.field.name']!);
    case 'hourly':
      return byTime({ pattern: HOURLY, durationMs: 3_600_000, zone }, extract);
    case 'daily':
      return byTime({ pattern: DAILY, durationMs: 86_400_000, zone }, extract);
    default: {
      const durationMs = Math.max(1, config['partition.duration.ms'] ?? 1);
      return byTime({ pattern: config['path.format'] ?? HOURLY, durationMs, zone }, extract);
    }
  }
}

/** Confluent's S3 sink names a file by its first offset. Its HDFS sink adds the last offset, and so do we. */
function createFileName(config: ArchiveConfig): ArchivePlan['fileName'] {
  const pad = (offset: number): string =>
    String(offset).padStart(config['filename.offset.zero.pad.width'], '0');
  const withLast = config['file.conventions'] !== 'confluent-s3';
  return ({ topic, partition }, first, last) =>
    [topic, partition, pad(first), ...(withLast ? [pad(last)] : [])].join(config['file.delim']);
}

function createRotation(config: ArchiveConfig, zone: TimeZone, extract: TimestampExtractor): Rotation {
  const scheduleMs = config['rotate.schedule.interval.ms'];
  const intervalMs = config['rotate.interval.ms'] ?? (scheduleMs === undefined ? DEFAULT_ROTATE_MS : -1);
  // Confluent's connectors measure the interval with the time partitioner's extractor.
  const byRecordTime =
    config['file.conventions'] !== 'moldau' &&
    ['time', 'hourly', 'daily'].includes(config['partitioner.class']) &&
    config['timestamp.extractor'] !== 'Wallclock';
  return {
    records: config['flush.size'],
    bytes: config['flush.bytes'],
    ageMs: intervalMs > 0 && !byRecordTime ? intervalMs : Infinity,
    span: intervalMs > 0 && byRecordTime ? { ms: intervalMs, extract } : undefined,
    schedule:
      scheduleMs !== undefined && scheduleMs > 0 ? (now) => zone.nextScheduled(now, scheduleMs) : undefined,
  };
}
