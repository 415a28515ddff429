// The layer between the client and the services that are built on it: the registry, the scheduler, mirrors,
// streams and Connect. The console uses it to show and repair their data. Not a public API.
//
// It has one implementation of each mechanism that is not specific to one service. Add an export only to one
// of the groups below. See docs/decisions/service-layer.md.

// Running: the lifecycle, the status, supervised loops, and the `logger` option.
export { checkLogger } from '../cluster/cluster-options.ts';
export { BaseService } from '../diagnostics/service.ts';
export { failedStatus, messageOf, mostSevereStatus } from '../diagnostics/status.ts';
export { SupervisedLoop } from '../service/supervised-loop.ts';

// State topics.
export { createTopicIfMissing, ensureStateTopic } from '../service/ensure-state-topic.ts';
export { PartitionCursor, recordsOf, StaleStateError, type StateBatch } from '../service/partition-cursor.ts';
export { SharedPoll } from '../service/shared-poll.ts';
export { StateReader } from '../service/state-reader.ts';
export { type Leader, StateTopic } from '../service/state-topic.ts';

// What retention and compaction remove from a topic.
export { type ExpiryCheck, openExpiryCheck } from '../service/expiry-check.ts';
export { canMissTombstones, describeCleanup, hasMissedOldRecords } from '../service/topic-cleanup.ts';

// Failed records: retries, the retry topic of a group, and dead letters.
export {
  DeadLetterDraft,
  type FailureDescription,
  findOrigin,
  type RecordContent,
  redrive,
  findOriginalOffset,
  isCopyOf,
  REDRIVE_FOR_HEADER,
} from '@moldau/protocol/records/dead-letter';
export {
  defaultDeadLetterTopic,
  restoreRetry,
  RETRY_TOPIC_PREFIX,
  retryHeaders,
  retryTopic,
} from '../consumer/retry-topic.ts';
export { isScheduledRetry, RETRY_RULES, RetryPolicy } from '../consumer/run/retry-policy.ts';
export { draftDeadLetter, isCausedByAnotherRecord, sendDeadLetter } from '../consumer/run/dead-letter.ts';
export { FAILURE_TOPIC_CONFIGS, MAX_FAILED_RECORD_BYTES } from '../consumer/run/failure-writer.ts';
export { checkOnFailure } from '../consumer/run/on-failure.ts';

// Positions that are stored outside the log.
export { EXTERNAL_OFFSETS_METADATA } from '../admin/groups/external-offsets.ts';
export { hasMoved } from '../consumer/assigned-partition.ts';
export {
  checkPosition,
  formatPosition,
  formatShortPosition,
  isReadersCommit,
  joinMarks,
  type LogHistory,
  type LogPosition,
  type LogReader,
  parsePosition,
  committedPosition,
  toCommitMetadata,
} from '../consumer/position/log-position.ts';
export { openLogReader } from '../consumer/position/log-reader.ts';
export {
  type Deliveries,
  findBaseVersion,
  findPreviousBaseVersion,
  findRecordId,
  type FollowedLog,
  followLog,
  formatHistory,
  hasLostRecords,
  listUndelivered,
  markRepeated,
  markResent,
  openSinkLog,
  parseHistory,
  type SinkHistory,
  type SinkLog,
  splitVersion,
} from '../service/sink-history.ts';

// Group membership without a consumer, to divide work.
export { createMembership, createOffsetStore } from '../consumer/group/group-membership.ts';
export type { GroupMetadata, Membership } from '../consumer/membership.ts';

// Keeps the async context of one call of an application's function from the next.
export { captureAsyncContext } from '../consumer/handler-scope.ts';
