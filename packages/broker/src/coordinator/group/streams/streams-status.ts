// Statuses in a heartbeat response explain why a member has no tasks, or ask it to act. They are not errors,
// and the member remains in the group.
const STATUS_CODES = {
  STALE_TOPOLOGY: 0,
  MISSING_SOURCE_TOPICS: 1,
  INCORRECTLY_PARTITIONED_TOPICS: 2,
  MISSING_INTERNAL_TOPICS: 3,
  SHUTDOWN_APPLICATION: 4,
  ASSIGNMENT_DELAYED: 5,
  MISSING_CLIENT_TAGS: 6,
} as const;

export interface Status {
  readonly statusCode: number;
  readonly statusDetail: string;
}

export const status = (name: keyof typeof STATUS_CODES, statusDetail: string): Status => ({
  statusCode: STATUS_CODES[name],
  statusDetail,
});

export const isMissingInternalTopics = ({ statusCode }: Status): boolean =>
  statusCode === STATUS_CODES.MISSING_INTERNAL_TOPICS;
