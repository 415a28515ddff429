// What the connectors of @moldau/cdc are built from. It is not part of the public API. The published
// @moldau/cdc bundles a copy, so nothing here may keep state in a module, and `instanceof` must recognize the
// errors of another copy.

export { type AllowedPaths, readAllowedFile } from '../toolkit/allowed-files.ts';
export {
  boolean,
  type ConfigDef,
  type ConfigKey,
  important,
  integer,
  list,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  readablePath,
  secret,
} from '../config/config-def.ts';
export { type RawConfig, toConfigString } from '../config/parse-config.ts';
export {
  type ConnectorContext,
  ConnectorFailure,
  defineSink,
  defineSource,
  type DryRun,
  RecordError,
  type ReleasedSource,
  RetriableError,
  RewindError,
  type SinkContext,
  type SourceContext,
  type SourceDefinition,
  type SourceProgress,
  type SourceTable,
  type ConnectorDefinition,
} from '../api/connector.ts';
export { RETRY_CONFIG_DEF, retryPolicy } from '../toolkit/retry-config.ts';
export { type Conversion, type ConversionConfig, findConverter } from '../runtime/conversion.ts';
export type { Converter } from '../converters/converter.ts';
export { bisectBatch } from '../toolkit/bisect-batch.ts';
export { type InsertedRow, InsertJournal, type JournalStore } from '../toolkit/insert-journal.ts';
export { BlockedError } from '../toolkit/blocked-error.ts';
export { NotOwnerError } from '../toolkit/not-owner-error.ts';
export { RequestLimit } from '../toolkit/request-limit.ts';
export { asSentence, errorMessage, probeDestination } from '../toolkit/retry.ts';
export {
  type BufferingSinkWriter,
  type LostRecords,
  type Ownership,
  type PartitionWriter,
  type RejectRecord,
  type SetAsideTable,
  type SinkRecord,
  type UndoneInserts,
  type WriterStart,
} from '../api/writer-api.ts';
export type {
  CommitReader,
  PartitionEnd,
  SharedTransaction,
  SourceCommit,
  SourceUpdate,
  TableDifference,
} from '../api/round-api.ts';
export { describeSince } from '../sink/rounds/round-warnings.ts';
export { MissingTopicError } from '../source/missing-topics.ts';
export { allowsFallback } from '../source/rejecting-topics.ts';
export type {
  CommittedRange,
  RecordCheck,
  RecoveryPoint,
  SourceOffset,
  SourceOffsets,
  SourcePartition,
  SourceRecord,
  SourceTopics,
  SourceTransaction,
  SourceTransactions,
  StoredKey,
  TopicEnd,
  TopicExtent,
  TopicExtents,
  TopicLayout,
  TransformEffect,
  WrittenRecord,
} from '../api/source-api.ts';
export { classifyRecordError } from '../source/source-record.ts';
export { SourceSessions } from '../toolkit/source-sessions.ts';
export { anchored, javaPattern } from '../transforms/java-pattern.ts';
export type { TransformChain } from '../transforms/transform-chain.ts';
export type { DataRecord } from '../transforms/transform.ts';
export type { Destination } from '../api/destination-api.ts';
export { DestinationGuard } from '../sink/history/destination-guard.ts';
