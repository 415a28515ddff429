// The shapes of the endpoints that produce, read, search, follow and export records.
import { z } from '@hono/zod-openapi';

const int = z.number().int();
const index = z.coerce.number().int().min(0);
const topic = z.string().min(1).max(249);

export const TopicPath = z.object({ topic });
// Coercion accepts null, so the generator would describe the parameter as optional, which OpenAPI forbids.
const pathIndex = index.openapi({ type: 'integer', minimum: 0, param: { required: true } });
export const PartitionPath = TopicPath.extend({ partition: pathIndex });
export const RecordPath = PartitionPath.extend({ offset: pathIndex });

const Bytes = z
  .union([z.string(), z.object({ base64: z.string() }), z.null()])
  .describe('A string if the bytes are UTF-8, otherwise base64. Null is an absent key or a tombstone.');
export type Bytes = z.infer<typeof Bytes>;

export const ExactRecord = z
  .object({
    topic: z.string(),
    partition: int,
    offset: int,
    timestamp: z.number().optional().describe('Milliseconds since the Unix epoch.'),
    key: Bytes,
    value: Bytes,
    headers: z
      .array(z.tuple([z.string(), Bytes]).readonly())
      .readonly()
      .optional()
      .describe('Pairs of name and value.'),
  })
  .openapi('Record');
export type ExactRecord = z.infer<typeof ExactRecord>;

const BytesToSend = z
  .unknown()
  .describe('A string, {"base64":"..."} or null. Any other JSON value is sent as its JSON text.');

/** The limits of the producer. The page imports this module, so it cannot import them. */
const [MAX_SCHEDULE_MS, MAX_SCHEDULE_ID_BYTES] = [8_640_000_000_000_000, 512];
const scheduleMs = int.min(0).max(MAX_SCHEDULE_MS);

export const ScheduleIdText = z
  .string()
  .min(1)
  .refine(
    (id) => id.isWellFormed() && new TextEncoder().encode(id).length <= MAX_SCHEDULE_ID_BYTES,
    `At most ${MAX_SCHEDULE_ID_BYTES} bytes of UTF-8`,
  );

export const RecordsToProduce = z.strictObject({
  records: z
    .array(
      z
        .strictObject({
          key: BytesToSend.optional(),
          value: BytesToSend.refine((value) => value !== undefined, 'Required. Use null for a tombstone'),
          headers: z
            .union([z.array(z.tuple([z.string(), BytesToSend])), z.record(z.string(), BytesToSend)])
            .optional(),
          partition: int.min(0).optional().describe("Default: by the key's hash, as in the Java producer."),
          timestamp: int.min(0).optional().describe('Milliseconds since the Unix epoch. Default: now.'),
          deliverAt: scheduleMs
            .optional()
            .describe('Schedules the record for this time, in ms since the Unix epoch.'),
          delay: scheduleMs.optional().describe('Instead of `deliverAt`, the delay in ms.'),
          scheduleId: ScheduleIdText.optional().describe('Replaces the pending schedule with this id.'),
        })
        .refine(
          ({ deliverAt, delay, scheduleId }) =>
            (deliverAt === undefined) !== (delay === undefined) || (deliverAt ?? scheduleId) === undefined,
          'A scheduled record needs either deliverAt or delay',
        ),
    )
    .min(1)
    .max(10_000),
});

export const StoredRecords = z
  .object({
    records: z.array(z.object({ topic: z.string(), partition: int, offset: int, timestamp: z.number() })),
  })
  .openapi('StoredRecords');
export type StoredRecords = z.infer<typeof StoredRecords>;

export const RecordsToRedrive = z.strictObject({
  to: topic.describe('The topic that the dead letters came from. Their headers must name it.'),
  records: z
    .array(z.strictObject({ partition: int.min(0), offset: int.min(0) }))
    .min(1)
    .max(500),
});

const isolation = z
  .enum(['read_committed', 'read_uncommitted'])
  .default('read_committed')
  .describe('read_uncommitted includes the records of open and aborted transactions.');
export type Isolation = z.infer<typeof isolation>;

export const ReadQuery = z.object({
  offset: index.optional().describe('Default: the start of the partition.'),
  limit: index.min(1).max(1000).default(100),
  isolation,
});

export const RecordPage = z
  .object({
    records: z.array(ExactRecord),
    nextOffset: int.describe('The offset for the next request.'),
    endOffset: int,
  })
  .openapi('RecordPage');

export const DecodeQuery = z.object({
  format: z
    .enum(['auto', 'text', 'hex', 'avro', 'protobuf'])
    .default('auto')
    .describe('How values are decoded. auto uses the schema registry. avro and protobuf require `schema`.'),
  schema: z
    .string()
    .max(12_000)
    .optional()
    .describe('The text of a schema, or "deflate:" and the text compressed with raw deflate, in base64.'),
  messageType: z.string().max(300).optional().describe('A top-level Protobuf message. Default: the first.'),
  isolation,
});
export type DecodeQuery = z.infer<typeof DecodeQuery>;

const condition = z.string().max(1000);

const SelectQuery = DecodeQuery.extend({
  partitions: z
    .string()
    .regex(/^(?:key|\d{1,9}(?:,\d{1,9})*)$/, 'Expected a list such as 0,3, or "key"')
    .optional()
    .describe('A list such as 0,3, or "key" for the partition of `key` in the Java producer. Default: all.'),
  key: condition.optional().describe('The exact key, as stored or as decoded with its schema.'),
  filter: z
    .union([condition, z.array(condition).max(10)])
    .optional()
    .describe('A condition of `moldau consume --filter`, such as json.total>100. May be repeated.'),
});
export type SelectQuery = z.infer<typeof SelectQuery>;

const from = z
  .string()
  .regex(/^(?:earliest|latest|(?:offset|time):\d{1,15})$/, 'Expected earliest, latest, offset:N or time:MS')
  .describe('earliest, latest, offset:N, or time:MS in milliseconds since the Unix epoch.');

const cursor = z
  .string()
  .regex(
    /^\d{1,9}:\d{1,15}-\d{1,15}(?:,\d{1,9}:\d{1,15}-\d{1,15})*$/,
    'Expected ranges such as 0:10-20,1:0-5',
  )
  .optional()
  .describe('The offsets to read instead of `from`, as PARTITION:START-END,... The end is exclusive.');

export const SearchQuery = SelectQuery.extend({
  from: from.default('latest'),
  cursor,
  limit: index.min(1).max(500).default(50),
});

export const SearchBody = z.strictObject({ cursor });

export const FollowQuery = SelectQuery.extend({
  from: from.default('latest'),
  preview: z.enum(['true', 'false']).default('false').describe('Sends previews instead of whole records.'),
});

const lastEventId = z
  .string()
  .regex(/^\d{1,9}:\d{1,15}(?:,\d{1,9}:\d{1,15})*$/, 'Expected positions such as 0:10,1:0')
  .optional()
  .describe('The ID of the last event received. It replaces `from`.');

export const FollowHeaders = z.object({ 'last-event-id': lastEventId });

export const FollowBody = z.strictObject({ lastEventId });

export const ExportQuery = SelectQuery.extend({
  from: from.default('earliest'),
  cursor,
  as: z.enum(['jsonl', 'csv']).default('jsonl'),
});

const Payload = z
  .object({
    format: z.enum(['text', 'hex', 'json', 'avro', 'protobuf']).describe('The last three are JSON text.'),
    text: z.string(),
    isTruncated: z.boolean(),
    sizeBytes: int,
    schemaId: int.optional(),
    error: z.string().optional().describe('Why the bytes could not be decoded with their schema.'),
  })
  .openapi('Payload');
export type Payload = z.infer<typeof Payload>;

const Origin = z
  .object({
    topic: z.string(),
    partition: int,
    offset: int.describe('The partition and the offset are -1 if the record never reached the topic.'),
    consumer: z.string().nullable().describe('The group or connector that failed to process the record.'),
    reason: z.string().nullable(),
    isComplete: z.boolean().describe('False if the dead letter is not a complete copy of the original.'),
  })
  .openapi('DeadLetterOrigin');

export const RecordPreview = z
  .object({
    partition: int,
    offset: int,
    timestamp: z.number().describe('Milliseconds since the Unix epoch, or -1.'),
    key: Payload.nullable(),
    value: Payload.nullable(),
    headerCount: int,
    origin: Origin.optional().describe('Present if the record is a dead letter.'),
  })
  .openapi('RecordPreview');
export type RecordPreview = z.infer<typeof RecordPreview>;

export const RecordDetail = RecordPreview.extend({
  record: ExactRecord,
  canEncode: z.boolean().describe('Whether the decoded value can be edited and encoded again without loss.'),
}).openapi('RecordDetail');
export type RecordDetail = z.infer<typeof RecordDetail>;

export const ValueToEncode = z.strictObject({
  json: z
    .string()
    .max(1024 * 1024)
    .describe('JSON text.'),
});

export const EncodedValue = z.object({ base64: z.string() });

const SkippedRecord = z.object({ partition: int, offset: int, reason: z.string() }).openapi('SkippedRecord');
export type SkippedRecord = z.infer<typeof SkippedRecord>;

const SearchProgress = z.object({
  scanned: int.describe('The number of records examined.'),
  skipped: int.describe(
    'The number of records that the filter could not decode, or that were too large for it.',
  ),
  skippedRecords: z.array(SkippedRecord).describe('The first 20 of them. An export lists all.'),
  remaining: int.describe('The number of offsets in `cursor`.'),
  cursor: z.string().nullable().describe('Continues after the records sent so far. Null at the end.'),
});
export type SearchProgress = z.infer<typeof SearchProgress>;

export const StreamError = z.object({ status: int, code: z.string(), message: z.string() });

/** The data of each event, by the event's name. */
export const SearchEvents = z
  .object({
    start: z.object({
      remaining: int,
      partitionCount: int,
      offlinePartitions: z
        .array(int)
        .describe('The partitions that are left out because they have no leader.'),
      endPosition: z.string().describe('A Last-Event-ID from which to follow the topic without a gap.'),
    }),
    progress: SearchProgress.extend({ records: z.array(RecordPreview) }),
    end: z.object({}),
    error: StreamError,
  })
  .openapi('SearchEvents');
export type SearchEvents = z.infer<typeof SearchEvents>;

export const FollowEvents = z
  .object({
    records: z.union([z.array(ExactRecord), z.array(RecordPreview)]),
    position: SearchProgress.pick({ skipped: true, skippedRecords: true }),
    error: StreamError,
  })
  .openapi('FollowEvents');
