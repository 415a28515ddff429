// The program of a query's process. It executes one query, and asks its parent for everything that it reads.
//
// The process ends with SIGKILL, because a normal exit would wait for DuckDB's threads.

import { rmSync, writeSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { ignoreStopSignals, sendToParent } from '@moldau/runtime/node/child-program';
import { executeQuery } from '../engine/execute-query.ts';
import type { QueryEvent, QueryRequest } from '../query.ts';
import { QueryError } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';
import { receiveBatches } from './batch-pipe.ts';
import {
  type ChildMessage,
  FILL_CACHE,
  MEMORY_CHECK_INTERVAL_MS,
  OUT_OF_MEMORY,
  type ParentMessage,
  toErrorFields,
} from './messages.ts';

/** Applies to the columns and to the notices of a result whose size is limited. */
const MAX_METADATA_LENGTH = 512 * 1024;

const send: (message: ChildMessage) => void = sendToParent;
const calls = new Map<number, PromiseWithResolvers<unknown>>();
let nextCallId = 0;
let directory: string | undefined;
let next = Promise.withResolvers<void>();

const source: TopicSource = {
  listTopics: () => call('listTopics'),
  describeTopic: (topic) => call('describeTopic', topic),
  findOffsets: (topic, timeMs) => call('findOffsets', topic, timeMs),
  fetch: (topic, ranges) => call('fetch', topic, ranges),
  retainsSince: (topic, timeMs) => call('retainsSince', topic, timeMs),
  followHistories: (topic, stored) => call('followHistories', topic, stored),
  findSinkStarts: (topic) => call('findSinkStarts', topic),
  readRegistry: (path) => call('readRegistry', path),
  readArchive: (topic, request) => call('readArchive', topic, request),
};

function call<Result>(method: keyof TopicSource, ...args: unknown[]): Promise<Result> {
  const id = nextCallId++;
  const result = Promise.withResolvers<unknown>();
  calls.set(id, result);
  send({ type: 'call', id, method, args });
  return result.promise.finally(() => calls.delete(id)) as Promise<Result>;
}

function onMessage(message: ParentMessage): void {
  switch (message.type) {
    case 'start':
      return void run(message.request).catch(fail);
    case 'next':
      return next.resolve();
    case 'result':
      return calls.get(message.id)!.resolve(message.value);
    case 'fetched':
      return calls.get(message.id)!.resolve(receiveBatches(message.announced));
    case 'failure':
      return calls.get(message.id)!.reject(new QueryError(message.code, message.message));
  }
}

async function run(request: QueryRequest): Promise<void> {
  ({ directory } = request);
  setInterval(() => checkMemory(request.limits.memoryBytes), MEMORY_CHECK_INTERVAL_MS);
  if (process.argv.includes(FILL_CACHE)) await importLazyModules();
  for await (const event of executeQuery(request, source)) {
    // Node.js would write the cache only at a normal exit.
    if (event.type === 'columns') flushCompileCache();
    if (request.limits.maxResultBytes !== undefined) checkMetadata(event);
    next = Promise.withResolvers();
    send({ type: 'event', event });
    await next.promise;
  }
}

/** Other queries load these modules on demand, and cannot add them to the compile cache. */
async function importLazyModules(): Promise<void> {
  await Promise.allSettled([
    import('../tables/state/latest-table.ts'),
    import('../tables/state/cdc-table.ts'),
    import('../tables/state/store-table.ts'),
    import('../tables/archive/archive-table.ts'),
    import('@moldau/archive-format/parquet-file'),
    import('../tables/registry-schemas.ts'),
    import('@moldau/schemas/json-schema/declared-schema'),
    import('@moldau/schemas/avro/avro-codec'),
    import('@moldau/schemas/protobuf/protobuf-codec'),
    import('@moldau/schemas/json-schema/json-schema-codec'),
  ]);
}

/** A query or a record can choose names that would fill the parent's heap. */
function checkMetadata(event: QueryEvent): void {
  if (event.type === 'rows' || JSON.stringify(event).length <= MAX_METADATA_LENGTH) return;
  throw new QueryError(
    'INVALID_QUERY',
    `The names, types or notices of the result exceed ${MAX_METADATA_LENGTH} characters. Select fewer columns.`,
  );
}

/** The parent checks the memory too, but only on Linux, and not while it is busy. */
function checkMemory(limitBytes: number): void {
  if (process.memoryUsage.rss() <= limitBytes) return;
  writeSync(2, OUT_OF_MEMORY);
  exit();
}

function fail(error: unknown): void {
  send({ type: 'error', ...toErrorFields(error) });
}

function exit(): void {
  process.kill(process.pid, 'SIGKILL');
}

function onOrphaned(): void {
  try {
    if (directory !== undefined) rmSync(directory, { recursive: true, maxRetries: 3 });
  } finally {
    exit();
  }
}

ignoreStopSignals();
// A closed terminal sends SIGHUP to the parent too, which then disconnects.
process.on('SIGHUP', () => {});
process.on('disconnect', onOrphaned).on('uncaughtException', fail).on('message', onMessage);
