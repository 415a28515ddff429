// Internals that the packages built on the client need. Not a public API.

export { CONNECT_ASSIGNOR, GROUP_STALLED_AFTER_MS, uuidToString } from '@moldau/protocol';
export { EXTERNAL_OFFSETS_METADATA } from '../admin/groups/external-offsets.ts';
export { checkLogger } from '../cluster/cluster-options.ts';
export type { ScramOptions } from '../connection/sasl/scram.ts';
export { hasMoved } from '../consumer/assigned-partition.ts';
export type { CommonConsumerOptions } from '../consumer/consumer-options.ts';
export { LazyHeaders, NO_HEADERS } from '../consumer/fetch/fetched-record.ts';
export { createMembership, createOffsetStore } from '../consumer/group/group-membership.ts';
export { isInHandler, runInHandlerScope, runOutsideHandlers } from '../consumer/handler-scope.ts';
export type { GroupMetadata, Membership } from '../consumer/membership.ts';
export {
  checkPosition,
  formatPosition,
  formatShortPosition,
  joinMarks,
  type LogHistory,
  type LogPosition,
  type LogReader,
  parsePosition,
  toCommitMetadata,
} from '../consumer/position/log-position.ts';
export { openLogReader } from '../consumer/position/log-reader.ts';
export { defaultDeadLetterTopic, restoreRetry, retryHeaders, retryTopic } from '../consumer/retry-topic.ts';
export type { RawRecord } from '../consumer/record-source.ts';
export {
  DeadLetterDraft,
  type FailureDescription,
  findOrigin,
  type RecordContent,
  redrive,
} from '@moldau/protocol/records/dead-letter';
export { draftDeadLetter, sendDeadLetter } from '../consumer/run/dead-letter.ts';
export { MAX_FAILED_RECORD_BYTES } from '../consumer/run/failure-writer.ts';
export { checkOnFailure } from '../consumer/run/on-failure.ts';
export { isScheduledRetry, RETRY_RULES, RetryPolicy } from '../consumer/run/retry-policy.ts';
export { BaseService } from '../diagnostics/service.ts';
export { failedStatus, messageOf, mostSevereStatus } from '../diagnostics/status.ts';
export { OUTBOX_PREFIX, parseOutboxMessage } from '../outbox/outbox-message.ts';
export { partitionForKey } from '../producer/partitioner.ts';
export { serializeHeaders } from '../producer/record-serialization.ts';
export { withAbort } from '../producer/send-many.ts';
export { PartitionCursor, recordsOf, StaleStateError, type StateBatch } from '../service/partition-cursor.ts';
export { StateReader } from '../service/state-reader.ts';
export { type Leader, StateTopic } from '../service/state-topic.ts';
export { SupervisedLoop } from '../service/supervised-loop.ts';
