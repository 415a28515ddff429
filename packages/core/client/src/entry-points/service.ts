// The layer between the client and the services that are built on it: the registry, the scheduler, mirrors,
// streams and Connect. The console uses it to show and repair their data. Not a public API.
//
// It has one implementation of each mechanism that is not specific to one service. Add an export only to one
// of the groups below. See docs/decisions/service-layer.md.

// Running: the lifecycle, the status, supervised loops, and the options that every service has.
export { waitAtMost } from '../cluster/close-options.ts';
export { checkLogger } from '../cluster/cluster-options.ts';
export { checkOnFailure } from '../consumer/run/on-failure.ts';
export { isScheduledRetry, RETRY_RULES, RetryPolicy } from '../consumer/run/retry-policy.ts';
export { BaseService } from '../diagnostics/service.ts';
export { failedStatus, messageOf, mostSevereStatus } from '../diagnostics/status.ts';
export { withAbort } from '../producer/send-many.ts';
export { SupervisedLoop } from '../service/supervised-loop.ts';

// State topics.
export { ensureTopic } from '../cluster/ensure-topic.ts';
export { createTopicIfMissing, ensureStateTopic } from '../service/ensure-state-topic.ts';
export { PartitionCursor, recordsOf, StaleStateError, type StateBatch } from '../service/partition-cursor.ts';
export { canMissTombstones, describeCleanup } from '../service/topic-cleanup.ts';
export { StateReader } from '../service/state-reader.ts';
export { type Leader, StateTopic } from '../service/state-topic.ts';

// Failed records: dead letters, and the retry topic of a group.
export {
  DeadLetterDraft,
  type FailureDescription,
  findOrigin,
  type RecordContent,
  redrive,
} from '@moldau/protocol/records/dead-letter';
export {
  BIGINTS_HEADER,
  DELETE_HEADER,
  FORMER_KEY_HEADER,
  FORMER_VALUE_HEADER,
  IDENTITY_HEADER,
  KEY_VALUES_HEADER,
  KEY_VERSION_HEADER,
  REPAIR_HEADER,
} from '@moldau/protocol/records/change-headers';
export {
  defaultDeadLetterTopic,
  restoreRetry,
  RETRY_TOPIC_PREFIX,
  retryHeaders,
  retryTopic,
} from '../consumer/retry-topic.ts';
export { draftDeadLetter, sendDeadLetter } from '../consumer/run/dead-letter.ts';
export { FAILURE_TOPIC_CONFIGS, MAX_FAILED_RECORD_BYTES } from '../consumer/run/failure-writer.ts';

// Operating a job queue.
export { JOB_ID_HEADER, JOB_TOKEN_HEADER } from '@moldau/protocol/records/job';
export { idsTopic, jobTopic, jobTopicsOf, PRIORITIES } from '../queue/job-record.ts';
export { countObsoleteJobs, findRetriedJobs } from '../queue/obsolete-jobs.ts';
export { PAUSED, readRateLimit } from '../queue/queue-controls.ts';
export { jobTopicConfigs, QueueTopics, RETENTION_GROUP } from '../queue/queue-topics.ts';
export { type OperatedQueue, Queue as JobQueue } from '../queue/queue.ts';
export { hasQueueExtensions } from '../share/queue-retention.ts';
export { isWorkerGroupSetUp, setUpWorkerGroup } from '../share/run/prepare-worker.ts';

// Positions that are stored outside the log.
export { EXTERNAL_OFFSETS_METADATA } from '../admin/groups/external-offsets.ts';
export { hasMoved } from '../consumer/assigned-partition.ts';
export {
  checkPosition,
  formatPosition,
  formatShortPosition,
  hasUnreadOffsets,
  joinMarks,
  type LogHistory,
  type LogPosition,
  type LogReader,
  parsePosition,
  toCommitMetadata,
} from '../consumer/position/log-position.ts';
export { openLogReader } from '../consumer/position/log-reader.ts';

// Group membership without a consumer, to divide work.
export { createMembership, createOffsetStore } from '../consumer/group/group-membership.ts';
export type { GroupMetadata, Membership } from '../consumer/membership.ts';

// Records as bytes, with the producer's partitioning.
export { LazyHeaders, NO_HEADERS } from '../consumer/fetch/fetched-record.ts';
export type { RawRecord } from '../consumer/record-source.ts';
export { partitionForKey } from '../producer/partitioner.ts';
export { serializeHeaders } from '../producer/record-serialization.ts';
export { SharedPoll } from '../service/shared-poll.ts';

// The times of repeating schedules.
export { nextOccurrence } from '../service/next-occurrence.ts';
