// Reads, searches, follows and exports the records of a topic.
//
// Invariant: a request is validated and authorized before its response starts, so that it fails with an HTTP
// status. Only a later failure becomes an `error` event.
import { createRoute, z } from '@hono/zod-openapi';
import { murmur2 } from '@moldau/client';
import { encodeUtf8 } from '@moldau/client/record-lines';
import { ApiError } from '../api-error.ts';
import {
  type ApiEnv,
  createEndpoints,
  type Endpoints,
  EVENT_STREAM,
  jsonBody,
  returnsJson,
  returnsStream,
} from '../endpoint.ts';
import { createRegistryClient, type RegistryOptions } from '../schemas/registry-access.ts';
import { DecoderCache, PayloadDecoder } from './payload-decoder.ts';
import type { ReadLimiter } from './read-limiter.ts';
import {
  DecodeQuery,
  EncodedValue,
  type ExactRecord,
  ExportQuery,
  FollowBody,
  FollowEvents,
  FollowHeaders,
  FollowQuery,
  PartitionPath,
  ReadQuery,
  RecordDetail,
  RecordPage,
  RecordPath,
  type RecordPreview,
  SearchBody,
  SearchEvents,
  SearchQuery,
  type SelectQuery,
  TopicPath,
  ValueToEncode,
} from './record-contract.ts';
import { RecordMatcher } from './record-matcher.ts';
import { countOffsets, parseCursor, RecordSearch } from './record-search.ts';
import {
  event,
  EXPORT_FORMATS,
  exportLines,
  follow,
  formatPosition,
  parsePosition,
  toBody,
  toExactRecord,
  withErrorEvent,
} from './record-streams.ts';
import { type OffsetRange, type ReadKind, TopicReader } from './topic-reader.ts';
import { writeEndpoints } from './write-endpoints.ts';

const tags = ['Records'];

/** A page of records ends once it has this many bytes. */
const PAGE_BYTES = 4 * 1024 * 1024;
/** The length at which the decoded texts of a single record are truncated. */
const DETAIL_LENGTH = 512 * 1024;

export const EVENTS = 'Server-sent events. The schema lists them by name.';
const EXPORT_TYPES = { jsonl: 'application/jsonl', csv: 'text/csv' };

export interface RecordOptions {
  readonly limiter: ReadLimiter;
  readonly schemaRegistry?: RegistryOptions | undefined;
  readonly onError: (error: unknown) => void;
}

export function recordEndpoints({ schemaRegistry, limiter, onError }: RecordOptions): Endpoints {
  const endpoints = createEndpoints();
  const createDecoder = createDecoderFactory(schemaRegistry);

  /** Prepares a streaming read. `start` returns the chunks, and the body then owns the reader. */
  const stream = async (
    context: ApiEnv['Variables'],
    { topic, kind, query }: { readonly topic: string; readonly kind: ReadKind; readonly query: SelectQuery },
    start: (
      reader: TopicReader,
      matcher: RecordMatcher,
      decoder: PayloadDecoder,
    ) => Promise<AsyncIterator<string>>,
  ): Promise<ReadableStream<Uint8Array>> => {
    const reader = await TopicReader.open(context, { topic, isolation: query.isolation, kind, limiter });
    try {
      const decoder = await createDecoder(context, query);
      return toBody(reader, await start(reader, new RecordMatcher(query, decoder), decoder));
    } catch (error) {
      reader.close();
      throw error;
    }
  };

  /** Reads one record and loads its schemas. */
  const readOne = async (
    context: ApiEnv['Variables'],
    { topic, partition, offset }: z.infer<typeof RecordPath>,
    query: DecodeQuery,
  ) => {
    using reader = await TopicReader.open(context, {
      topic,
      isolation: query.isolation,
      kind: 'scan',
      limiter,
    });
    const decoder = await createDecoder(context, query);
    const record = await reader.readOne((await reader.ranges([partition]))[0]!, offset);
    if (record === undefined)
      throw new ApiError(
        404,
        'RECORD_NOT_FOUND',
        `${topic}-${partition} has no record at offset ${offset}. It may have been deleted or compacted, ` +
          'or belong to a transaction that is not committed.',
      );
    await decoder.prepare(record);
    return { record, decoder };
  };

  endpoints.route('/', writeEndpoints(limiter));

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/partitions/{partition}/records',
      tags,
      summary: 'Read the records of a partition, from an offset',
      description: 'A page ends after about 4 MiB, so it can have fewer records than `limit`.',
      request: { params: PartitionPath, query: ReadQuery },
      responses: returnsJson('The records, in offset order.', RecordPage),
    }),
    async (c) => {
      const { topic, partition } = c.req.valid('param');
      const { offset = 0, limit, isolation } = c.req.valid('query');
      using reader = await TopicReader.open(c.var, { topic, isolation, kind: 'scan', limiter });
      const range = (await reader.ranges([partition], `offset:${offset}`))[0]!;
      const records: ExactRecord[] = [];
      let [nextOffset, bytes, wanted] = [range.start, 0, limit];
      for await (const slice of reader.read([range], (record) =>
        wanted-- > 0 ? toExactRecord(record) : undefined,
      )) {
        if (slice === undefined) continue;
        records.push(...slice.items);
        bytes += slice.bytes;
        nextOffset = wanted < 0 ? records.at(-1)!.offset + 1 : slice.nextOffset;
        if (wanted <= 0 || bytes >= PAGE_BYTES) break;
      }
      return c.json({ records, nextOffset, endOffset: range.end }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/partitions/{partition}/records/{offset}',
      tags,
      summary: 'Read and decode one record',
      request: { params: RecordPath, query: DecodeQuery },
      responses: returnsJson('The record.', RecordDetail),
    }),
    async (c) => {
      const { record, decoder } = await readOne(c.var, c.req.valid('param'), c.req.valid('query'));
      const preview = decoder.preview(record, DETAIL_LENGTH);
      const canEncode = preview.value?.isTruncated === false && decoder.canEncode(record);
      return c.json({ record: toExactRecord(record), ...preview, canEncode }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/topics/{topic}/partitions/{partition}/records/{offset}/encode',
      tags,
      summary: "Encode JSON with the schema of a record's value",
      description: 'This changes nothing. Produce the result to resend an edited Avro or Protobuf record.',
      request: { params: RecordPath, query: DecodeQuery, body: jsonBody(ValueToEncode) },
      responses: returnsJson('The encoded value.', EncodedValue),
    }),
    async (c) => {
      const { record, decoder } = await readOne(c.var, c.req.valid('param'), c.req.valid('query'));
      const value = decoder.encode(record, c.req.valid('json').json);
      return c.json({ base64: Buffer.from(value).toString('base64') }, 200);
    },
  );

  const search = (context: ApiEnv['Variables'], topic: string, query: z.infer<typeof SearchQuery>) =>
    stream(context, { topic, kind: 'scan', query }, async (reader, matcher, decoder) => {
      const { from, limit } = query;
      const isBackward = from === 'latest';
      const readsAll = query.partitions === undefined && query.cursor === undefined;
      const offline = new Set(readsAll ? reader.offlinePartitions : []);
      const ranges = await selectRanges(reader, query, isBackward ? 'earliest' : from, offline);
      const select = matcher.select<RecordPreview | number>(
        (record) => decoder.preview(record),
        ({ offset }) => offset,
      );
      async function* events(): AsyncGenerator<string> {
        const endPosition = formatPosition(ranges.map(({ partition, end }) => [partition, end]));
        yield event('start', {
          remaining: countOffsets(ranges),
          partitionCount: reader.partitionCount,
          offlinePartitions: [...offline],
          endPosition,
        });
        for await (const progress of new RecordSearch(reader, { ranges, isBackward, limit, select }).run())
          yield event('progress', { ...progress, skippedRecords: matcher.skippedRecords });
        yield event('end', {});
      }
      return withErrorEvent(events(), onError);
    });

  const searchRoute = {
    path: '/topics/{topic}/records/search',
    tags,
    responses: returnsStream(EVENTS, ['text/event-stream'], SearchEvents),
  } as const;

  endpoints.openapi(
    createRoute({
      ...searchRoute,
      method: 'get',
      summary: 'Search the records of a topic',
      description:
        'From `latest`, the search runs backwards and returns the newest records first. Otherwise it runs ' +
        'forwards. Close the connection to cancel. To continue, repeat the request with the last `cursor`.',
      request: { params: TopicPath, query: SearchQuery },
    }),
    async (c) =>
      c.body(await search(c.var, c.req.valid('param').topic, c.req.valid('query')), 200, EVENT_STREAM),
  );

  endpoints.openapi(
    createRoute({
      ...searchRoute,
      method: 'post',
      summary: 'Search the records of a topic, with a cursor that is too long for a URL',
      description: 'This changes nothing.',
      request: { params: TopicPath, query: SearchQuery.omit({ cursor: true }), body: jsonBody(SearchBody) },
    }),
    async (c) => {
      const query = { ...c.req.valid('query'), ...c.req.valid('json') };
      return c.body(await search(c.var, c.req.valid('param').topic, query), 200, EVENT_STREAM);
    },
  );

  const followFrom = (
    context: ApiEnv['Variables'],
    topic: string,
    query: z.infer<typeof FollowQuery>,
    lastEventId: string | undefined,
  ) =>
    stream(context, { topic, kind: 'follow', query }, async (reader, matcher, decoder) => {
      const resumed = lastEventId === undefined ? undefined : parsePosition(lastEventId);
      // A partition that the ID does not name was added later, so all its records are new.
      const ranges = await selectRanges(reader, query, resumed === undefined ? query.from : 'earliest');
      let skipped = 0;
      const events = follow(reader, {
        offsets: new Map(ranges.map(({ partition, start }) => [partition, resumed?.get(partition) ?? start])),
        addsNewPartitions: query.partitions === undefined,
        select: matcher.select(
          (record) => (query.preview === 'true' ? decoder.preview(record) : toExactRecord(record)),
          () => void (skipped += 1),
        ),
        skipped: () => ({ skipped, skippedRecords: matcher.skippedRecords }),
      });
      return withErrorEvent(events, onError);
    });

  const followRoute = {
    path: '/topics/{topic}/records/follow',
    tags,
    responses: returnsStream(EVENTS, ['text/event-stream'], FollowEvents),
  } as const;

  endpoints.openapi(
    createRoute({
      ...followRoute,
      method: 'get',
      summary: 'Follow a topic',
      request: { params: TopicPath, query: FollowQuery, headers: FollowHeaders },
    }),
    async (c) => {
      const lastEventId = c.req.valid('header')['last-event-id'];
      const body = await followFrom(c.var, c.req.valid('param').topic, c.req.valid('query'), lastEventId);
      return c.body(body, 200, EVENT_STREAM);
    },
  );

  endpoints.openapi(
    createRoute({
      ...followRoute,
      method: 'post',
      summary: 'Follow a topic, from an event ID that is too long for a header',
      description: 'This changes nothing.',
      request: { params: TopicPath, query: FollowQuery, body: jsonBody(FollowBody) },
    }),
    async (c) => {
      const { lastEventId } = c.req.valid('json');
      const body = await followFrom(c.var, c.req.valid('param').topic, c.req.valid('query'), lastEventId);
      return c.body(body, 200, EVENT_STREAM);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/records/export',
      tags,
      summary: 'Download the matching records of a topic',
      description:
        'JSON lines keep every byte, and `moldau produce --format json` reads them. CSV is decoded. A record that ' +
        'the filter cannot decode has a line with the reason, in the field `skipped` or the column `error`.',
      request: { params: TopicPath, query: ExportQuery },
      responses: returnsStream('The file.', Object.values(EXPORT_TYPES), z.string()),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      const query = c.req.valid('query');
      const body = await stream(c.var, { topic, kind: 'scan', query }, async (reader, matcher, decoder) => {
        const ranges = await selectRanges(reader, query, query.from);
        const { heading, line, skippedLine } = EXPORT_FORMATS[query.as];
        const select = matcher.select((record) => line(record, decoder), skippedLine);
        return exportLines(reader, ranges, heading, select);
      });
      return c.body(body, 200, {
        'content-type': `${EXPORT_TYPES[query.as]}; charset=utf-8`,
        'content-disposition': `attachment; filename="${encodeURIComponent(topic)}.${query.as}"`,
      });
    },
  );

  return endpoints;
}

/** A user who may read a topic may decode its records, so an external registry needs no further ACL. */
export function createDecoderFactory(schemaRegistry: RegistryOptions | undefined) {
  const decoders = new DecoderCache();
  return (context: ApiEnv['Variables'], query: DecodeQuery) => {
    const { signal, timeout } = context.call;
    const client = schemaRegistry && createRegistryClient(schemaRegistry, context, signal, timeout);
    return PayloadDecoder.create(query, client && { client, decoders });
  };
}

/** Returns the offsets that a request selects. A cursor is limited to the offsets that still exist. */
async function selectRanges(
  reader: TopicReader,
  { partitions, key, cursor }: SelectQuery & { readonly cursor?: string | undefined },
  from: string,
  excluded: ReadonlySet<number> = new Set(),
): Promise<OffsetRange[]> {
  if (cursor !== undefined) {
    const wanted = new Map(parseCursor(cursor).map((range) => [range.partition, range]));
    return (await reader.ranges([...wanted.keys()])).map(({ partition, ...existing }) => {
      const end = Math.min(wanted.get(partition)!.end, existing.end);
      return { partition, start: Math.min(Math.max(wanted.get(partition)!.start, existing.start), end), end };
    });
  }
  if (partitions === undefined)
    return reader.ranges(
      Array.from({ length: reader.partitionCount }, (_, index) => index).filter(
        (index) => !excluded.has(index),
      ),
      from,
    );
  if (partitions !== 'key') return reader.ranges([...new Set(partitions.split(',').map(Number))], from);
  if (key === undefined)
    throw new ApiError(400, 'INVALID_REQUEST', 'partitions=key requires the parameter "key".');
  return reader.ranges([(murmur2(encodeUtf8(key)) & 0x7fff_ffff) % reader.partitionCount], from);
}
