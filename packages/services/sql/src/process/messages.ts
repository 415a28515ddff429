// The messages between a QueryRunner and a query's process.
//
//   parent                       child
//   start            ------>
//                    <------     call, at any time
//   result | failure ------>     the result of a fetch is `fetched`
//                    <------     event, and then no other until `next`
//   next             ------>
//                    <------     the `end` event, or error
//   SIGKILL

import type { QueryEvent, QueryRequest } from '../query.ts';
import { QueryError, type QueryErrorCode } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';
import type { AnnouncedBatches } from './batch-pipe.ts';

export type ParentMessage =
  | { readonly type: 'start'; readonly request: QueryRequest }
  | { readonly type: 'next' }
  | { readonly type: 'result'; readonly id: number; readonly value: unknown }
  | { readonly type: 'fetched'; readonly id: number; readonly announced: readonly AnnouncedBatches[] }
  | ({ readonly type: 'failure'; readonly id: number } & ErrorFields);

export type ChildMessage =
  | SourceCall
  | { readonly type: 'event'; readonly event: QueryEvent }
  | ({ readonly type: 'error' } & ErrorFields);

export interface SourceCall {
  readonly type: 'call';
  readonly id: number;
  readonly method: keyof TopicSource;
  readonly args: readonly unknown[];
}

interface ErrorFields {
  readonly code: QueryErrorCode;
  readonly message: string;
}

/** V8 prints these words to stderr before it aborts. So does a child that has exceeded its limit. */
export const OUT_OF_MEMORY = 'out of memory';
/** A process can fill about 30 MB in this time. */
export const MEMORY_CHECK_INTERVAL_MS = 10;

/** A query can choose the text of its error. */
const MAX_ERROR_LENGTH = 8192;

export function toErrorFields(error: unknown): ErrorFields {
  const { code, message } =
    error instanceof QueryError
      ? error
      : new QueryError('ENGINE_FAILED', `The query failed: ${String(error)}`);
  return { code, message: message.slice(0, MAX_ERROR_LENGTH) };
}

/** The argument of the process that writes the compile cache. */
export const FILL_CACHE = 'fill-cache';
