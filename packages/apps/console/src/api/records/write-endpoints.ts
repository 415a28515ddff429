// Produces records, and sends dead letters back to the topic that they came from.
//
// Invariants:
// - Status 200 means that all in-sync replicas have every record.
// - Nothing is sent until every record of the request has been validated. No topic is created.
// - Any producer can forge dead-letter headers, so they never choose the destination. The request names it.
import { createRoute } from '@hono/zod-openapi';
import type { Kafka, Producer, ScheduleOptions } from '@moldau/client';
import {
  fromJsonRecord,
  LineError,
  parseExactJson,
  type RecordBytes,
  type RecordInput,
} from '@moldau/client/record-lines';
import { openExpiryCheck, redrive } from '@moldau/client/service';
import { ApiError, toApiError } from '../api-error.ts';
import { type ApiEnv, createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import type { ReadLimiter } from './read-limiter.ts';
import { RecordsToProduce, RecordsToRedrive, StoredRecords, TopicPath } from './record-contract.ts';
import { describeTopic, type OffsetRange, requirePartition, sizeOf, TopicReader } from './topic-reader.ts';

const tags = ['Records'];

/** The maximum size of the records of one request. The topic's max.message.bytes limits each record. */
const MAX_REQUEST_BYTES = 16 * 1024 * 1024;
const DELIVERY_TIMEOUT_MS = 30_000;

/** One producer per user. A producer per request would fill the brokers with producer IDs. */
const producers = new WeakMap<Kafka, Producer>();

export function writeEndpoints(limiter: ReadLimiter): Endpoints {
  const endpoints = createEndpoints();

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics/{topic}/records',
      tags,
      summary: 'Produce records',
      description: 'The request is not atomic. If it fails, the message says how many records were stored.',
      request: { params: TopicPath, body: jsonBody(RecordsToProduce) },
      responses: returnsJson('The records are durable. Their positions are in request order.', StoredRecords),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      const { length: partitionCount } = await describeTopic(c.var, topic, 'write');
      const validated = c.req.valid('json').records;
      const records = parseRecords(await c.req.text()).map((record, index) => {
        const { deliverAt, delay, scheduleId } = validated[index]!;
        return { ...record, deliverAt, delay, scheduleId };
      });
      await rejectExpired(c.var.kafka, topic, records, c.req.raw.signal);
      return c.json(await send(c.var, topic, partitionCount, records), 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics/{topic}/records/redrive',
      tags,
      summary: 'Send dead letters back to their original partitions',
      description:
        'The dead letters stay in their topic. If a dead letter is not a complete copy, the original record ' +
        'is read and sent instead.',
      request: { params: TopicPath, body: jsonBody(RecordsToRedrive) },
      responses: returnsJson('The records are durable. Their positions are in request order.', StoredRecords),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      const { to, records: positions } = c.req.valid('json');
      const { length: partitionCount } = await describeTopic(c.var, to, 'write');
      using source = new RecordLookup(c.var, topic, limiter);
      using originals = new RecordLookup(c.var, to, limiter);
      const records: RecordInput[] = [];
      let bytes = 0;
      for (const { partition, offset } of positions) {
        const result = redrive(await source.read(partition, offset));
        if (result.state === 'not-a-dead-letter' || result.origin.topic !== to)
          throw new ApiError(
            409,
            'NOT_A_DEAD_LETTER',
            `The record at offset ${offset} of ${topic}-${partition} is not a dead letter from ${to}.`,
          );
        const { origin, address } = result;
        if (result.state === 'incomplete' && origin.offset < 0)
          throw new ApiError(
            409,
            'NOT_A_DEAD_LETTER',
            `The record at offset ${offset} of ${topic}-${partition} is an incomplete copy, and ${to} has no original.`,
          );
        const content =
          result.state === 'complete' ? result.record : await originals.read(origin.partition, origin.offset);
        const headers = [...content.headers, ...address.headers];
        const record = { ...content, headers, topic: to, partition: address.partition, timestamp: undefined };
        bytes += sizeOf(record);
        if (bytes > MAX_REQUEST_BYTES)
          throw new ApiError(
            413,
            'REQUEST_TOO_LARGE',
            `The records have more than ${MAX_REQUEST_BYTES} bytes. Redrive fewer at a time.`,
          );
        records.push(copyBytes(record));
      }
      return c.json(await send(c.var, to, partitionCount, records), 200);
    },
  );

  return endpoints;
}

/** Parses the body again, because the validated body has lost the digits of large numbers. */
function parseRecords(body: string): RecordInput[] {
  try {
    const { records } = parseExactJson(body) as { records: Record<string, unknown>[] };
    return records.map(({ deliverAt: _at, delay: _delay, scheduleId: _id, ...record }) =>
      fromJsonRecord(record),
    );
  } catch (error) {
    if (!(error instanceof LineError || error instanceof RangeError || error instanceof SyntaxError))
      throw error;
    throw new ApiError(400, 'INVALID_REQUEST', `A record is invalid: ${error.message}.`);
  }
}

async function rejectExpired(
  kafka: Kafka,
  topic: string,
  records: readonly (RecordInput & ScheduleOptions)[],
  signal: AbortSignal,
): Promise<void> {
  if (records.every(({ timestamp }) => timestamp === undefined)) return;
  const check = await openExpiryCheck(kafka, topic, signal);
  for (const [index, record] of records.entries()) {
    const expired = check(record);
    if (expired === undefined) continue;
    const message = `Record ${index} has expired, so nothing was sent. ${expired.problem} ${expired.remedy}`;
    throw new ApiError(400, 'INVALID_TIMESTAMP', message);
  }
}

/** A fetched record is a view of a much larger buffer, which a copy does not keep in memory. */
function copyBytes(record: RecordInput): RecordInput {
  const copy = (bytes: Uint8Array | null) => (bytes === null ? null : new Uint8Array(bytes));
  const headers = record.headers.map(([name, bytes]) => [name, copy(bytes)] as const);
  return { ...record, key: copy(record.key), value: copy(record.value), headers };
}

async function send(
  { kafka }: ApiEnv['Variables'],
  topic: string,
  partitionCount: number,
  records: readonly (RecordInput & ScheduleOptions)[],
): Promise<StoredRecords> {
  for (const { partition = 0 } of records) requirePartition(topic, partition, partitionCount);
  const producer =
    producers.get(kafka) ??
    kafka.producer({
      autoCreateTopics: false,
      maxRequestSize: MAX_REQUEST_BYTES,
      bufferMemory: 2 * MAX_REQUEST_BYTES,
      maxBlock: DELIVERY_TIMEOUT_MS,
      deliveryTimeout: DELIVERY_TIMEOUT_MS,
    });
  producers.set(kafka, producer);
  const results = await Promise.allSettled(
    records.map(({ key, value, headers, partition, timestamp, deliverAt, delay, scheduleId }) =>
      producer.send(topic, {
        key,
        value,
        headers,
        deliverAt,
        delay,
        scheduleId,
        ...(partition === undefined ? {} : { partition }),
        ...(timestamp === undefined ? {} : { timestamp }),
      }),
    ),
  );
  const stored = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  const index = results.findIndex(({ status }) => status === 'rejected');
  if (index < 0) return { records: stored };
  const cause: unknown = (results[index] as PromiseRejectedResult).reason;
  const error = toApiError(cause);
  if (error === undefined) throw cause;
  const summary = `${stored.length} of ${records.length} records were stored. Record ${index} is the first that failed`;
  const status = error.code === 'RECORD_TOO_LARGE' ? 413 : error.status;
  throw new ApiError(status, error.code, `${summary}: ${error.message}`, { cause });
}

/** Reads single records of a topic. It connects on first use. */
class RecordLookup implements Disposable {
  readonly #open: () => Promise<TopicReader>;
  readonly #ranges = new Map<number, OffsetRange>();
  #reader: TopicReader | undefined;

  constructor(context: ApiEnv['Variables'], topic: string, limiter: ReadLimiter) {
    this.#open = () =>
      TopicReader.open(context, { topic, isolation: 'read_committed', kind: 'scan', limiter });
  }

  /** @throws ApiError 404 if the record does not exist */
  async read(partition: number, offset: number): Promise<RecordBytes> {
    const reader = (this.#reader ??= await this.#open());
    if (!this.#ranges.has(partition)) this.#ranges.set(partition, (await reader.ranges([partition]))[0]!);
    const record = await reader.readOne(this.#ranges.get(partition)!, offset);
    if (record !== undefined) return record;
    throw new ApiError(
      404,
      'RECORD_NOT_FOUND',
      `${reader.topic}-${partition} has no record at offset ${offset}. Nothing was sent.`,
    );
  }

  [Symbol.dispose](): void {
    this.#reader?.close();
  }
}
