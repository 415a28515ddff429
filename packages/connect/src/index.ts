/**
 * @moldau/connect: moves records between Kafka topics and search engines, databases, files, S3, HDFS and HTTP
 *   endpoints. It uses Kafka Connect's configs and needs no JVM.
 *
 *     await using running = await startConnectors({
 *       kafka: { brokers: ['localhost:9092'] },
 *       connectors: { archive: { 'connector.class': 'files', topics: 'clicks', directory: 'archive' } },
 *     });
 */

export {
  checkConnectors,
  releaseSources,
  startConnectors,
  type ConnectorsStatus,
  type RunningConnectors,
  type ConnectorsOptions,
  verifySources,
} from './start-connectors.ts';
export type { ConnectorStatus } from './running-connector.ts';
export {
  ConnectorFailure,
  defineSink,
  defineSource,
  RewindError,
  RecordError,
  RetriableError,
  type ConnectorDefinition,
  type BufferingSinkWriter,
  type ConnectorContext,
  type SourceContext,
  type PartitionWriter,
  type SinkContext,
  type SinkWriter,
  type HistoryStore,
  type RetryPolicy,
  type RejectRecord,
  type RunningSource,
  type SinkDefinition,
  type SinkRecord,
  type SourceDefinition,
  type SourceOffset,
  type SourceOffsets,
  type SourcePartition,
  type SourceProgress,
  type SourceRecord,
  type SourceTransaction,
  type SourceTransactions,
  type InsertTracker,
  type LostRecords,
  type RecordCheck,
  type UndoneInserts,
  type CommittedRange,
  type RecoveryPoint,
  type SourceTopics,
  type StoredKey,
  type TopicExtent,
  type TopicExtents,
  type TransformEffect,
  type StoredHistory,
  uniqueOffset,
  type WriteContext,
  type WriterStart,
  type WrittenRecord,
} from './connector.ts';
export { conform } from '@moldau/schemas/data/conform';
export { DataError } from '@moldau/schemas/data/data-error';
export { ExactNumber } from '@moldau/schemas/data/exact-number';
export { inferSchema } from '@moldau/schemas/data/infer-schema';
export { parseJson } from '@moldau/schemas/data/json';
export {
  decimalValue,
  getLogicalType,
  temporalCount,
  temporalText,
  type LogicalType,
  type TimeUnit,
} from '@moldau/schemas/data/logical-type';
export { stringifyJson } from '@moldau/schemas/data/payload';
export {
  DATE,
  DECIMAL,
  decimalSchema,
  getField,
  TIME,
  TIMESTAMP,
  type DataSchema,
  type FieldSchema,
} from '@moldau/schemas/data/schema';
export { valueKey } from '@moldau/schemas/data/value-key';
export { openAllowedFile, readAllowedFile } from './allowed-files.ts';
export type { Allowlists } from './connector-access.ts';
export { loadConnector } from './connector-registry.ts';
export {
  startConnectWorker,
  type RunningConnectWorker,
  type ConnectWorkerOptions,
} from './start-connect-worker.ts';
export { ConfigError, type RawConfig } from './config/parse-config.ts';
export {
  string,
  oneOf,
  boolean,
  list,
  optional,
  readablePath,
  secret,
  nonEmptyString,
  url,
  urls,
  important,
  integer,
  writablePath,
  type ConfigKey,
  type ConfigDef,
  type ParsedConfig,
} from './config/config-def.ts';
