// Supervises the process of one query: serves its calls, receives its events and enforces its limits. It
// does no I/O of its own.
//
// Invariants:
// - The limits apply whether or not the caller reads the events.
// - The parent holds at most one unread event and one result of a call.
// - The child is untrusted. It reaches only the methods of TopicSource, with arguments of the right types.

import { Mutex } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import type { QueryEvent, QueryRequest } from '../query.ts';
import { QueryError } from '../query-error.ts';
import type {
  ArchiveRequest,
  FetchedBatches,
  OffsetRange,
  StoredHistory,
  TopicSource,
} from '../source/topic-source.ts';
import { announceBatches } from './batch-pipe.ts';
import { type ChildMessage, MEMORY_CHECK_INTERVAL_MS, type SourceCall, toErrorFields } from './messages.ts';
import type { QueryProcess, startQueryProcess } from './query-process.ts';

interface QueryContext {
  readonly clock: Clock;
  readonly source: TopicSource;
  readonly startProcess: typeof startQueryProcess;
}

/** When a container reaches its memory limit, Kubernetes kills all of its processes, including a broker. */
const MAX_CONTAINER_FRACTION = 0.9;
const MAX_PENDING_CALLS = 4096;
const MAX_ARGUMENT_LENGTH = 4096;

export class RunningQuery {
  readonly #context: QueryContext;
  readonly #process: QueryProcess;
  readonly #exit = Promise.withResolvers<void>();
  readonly #stop = new AbortController();
  readonly #callMutex = new Mutex();
  readonly #timeoutTimer: Timer | undefined;
  #memoryTimer: Timer | undefined;
  #pendingCalls = 0;
  #sourceError: QueryError | undefined;
  #unread: QueryEvent | undefined;
  #wakeReader: (() => void) | undefined;

  constructor(request: QueryRequest, context: QueryContext) {
    const { memoryBytes, timeoutMs } = request.limits;
    this.#context = context;
    this.#process = context.startProcess(request, {
      onMessage: (message) => this.#onMessage(message as ChildMessage | undefined),
      onExit: ({ cause, isOutOfMemory }) => {
        this.stop(isOutOfMemory ? memoryLimitError(memoryBytes) : crashError(cause));
        this.#exit.resolve();
      },
    });
    if (timeoutMs !== undefined)
      this.#timeoutTimer = context.clock.setTimer(timeoutMs, () => this.stop(timeLimitError(timeoutMs)));
    this.#watchMemory(memoryBytes);
  }

  /** Resolves when the process is gone. */
  get exited(): Promise<void> {
    return this.#exit.promise;
  }

  /** Returns the next event, or rejects with the reason why the query was stopped. */
  async next(): Promise<QueryEvent> {
    while (this.#unread === undefined) {
      this.#stop.signal.throwIfAborted();
      await new Promise<void>((resolve) => void (this.#wakeReader = resolve));
    }
    const event = this.#unread;
    this.#unread = undefined;
    void this.#process.send({ type: 'next' });
    return event;
  }

  /** Kills the process. Only the first reason counts. */
  stop(reason?: unknown): void {
    this.#stop.abort(reason);
    this.#timeoutTimer?.cancel();
    this.#memoryTimer?.cancel();
    this.#process.kill();
    this.#wakeReader?.();
  }

  #watchMemory(limitBytes: number): void {
    this.#memoryTimer = this.#context.clock.setTimer(MEMORY_CHECK_INTERVAL_MS, () => {
      const { processBytes, containerFraction } = this.#process.memoryUsage();
      if (processBytes > limitBytes) this.stop(memoryLimitError(limitBytes));
      else if (containerFraction > MAX_CONTAINER_FRACTION) this.stop(containerMemoryError());
      else this.#watchMemory(limitBytes);
    });
  }

  #onMessage(message: ChildMessage | undefined): void {
    if (this.#stop.signal.aborted) return;
    if (message?.type === 'call') this.#onCall(message);
    else if (message?.type === 'event' && message.event instanceof Object && this.#unread === undefined)
      this.#onEvent(message.event);
    else if (message?.type === 'error' && typeof message.message === 'string')
      this.#onError(message.code, message.message);
    else this.stop(processError('has sent an invalid message.'));
  }

  #onEvent(event: QueryEvent): void {
    this.#unread = event;
    if (event.type === 'end') this.stop();
    else this.#wakeReader?.();
  }

  #onError(code: QueryError['code'], message: string): void {
    // The cause of a failed call stays in this process. It can tell the caller what to suggest.
    const cause = this.#sourceError?.code === code ? this.#sourceError.cause : undefined;
    this.stop(new QueryError(code, message, { cause }));
  }

  #sendResult({ id, method }: SourceCall, value: unknown): Promise<void> {
    if (method !== 'fetch') return this.#process.send({ type: 'result', id, value });
    const fetched = value as readonly FetchedBatches[];
    return this.#process.send({ type: 'fetched', id, announced: fetched.map(announceBatches) }, fetched);
  }

  #onCall(call: SourceCall): void {
    if (++this.#pendingCalls > MAX_PENDING_CALLS)
      return this.stop(processError(`has more than ${MAX_PENDING_CALLS} pending requests.`));
    void this.#callMutex.run(async () => {
      if (this.#stop.signal.aborted) return;
      const { id } = call;
      try {
        await this.#sendResult(call, await callSource(this.#context.source, call, this.#process.directory));
      } catch (error) {
        if (!(error instanceof QueryError)) return this.stop(error);
        this.#sourceError = error;
        await this.#process.send({ type: 'failure', id, ...toErrorFields(error) });
      }
      this.#pendingCalls--;
    });
  }
}

function toStoredHistory(stored: Partial<Record<keyof StoredHistory, unknown>> | undefined): StoredHistory {
  const { partition, next, history } = stored ?? {};
  const isText = history === undefined || typeof history === 'string';
  if (typeof partition === 'number' && Number.isSafeInteger(next) && isText)
    return { partition, next: next as number, history };
  throw processError('has sent an invalid request.');
}

function toArchiveRequest(request: unknown): ArchiveRequest {
  const { url, files } = (request ?? {}) as Partial<Record<keyof ArchiveRequest, unknown>>;
  const hasUrl = url === undefined || (typeof url === 'string' && url.length <= MAX_ARGUMENT_LENGTH);
  if (hasUrl && (files === undefined || (Array.isArray(files) && files.every(Number.isSafeInteger))))
    return { url, files: files as number[] | undefined };
  throw processError('has sent an invalid request.');
}

function callSource(
  source: TopicSource,
  { method, args: [name, detail] }: SourceCall,
  directory: string | undefined,
): Promise<unknown> {
  if (method === 'listTopics') return source.listTopics();
  if (typeof name === 'string') {
    if (name.length > MAX_ARGUMENT_LENGTH)
      throw new QueryError('INVALID_QUERY', `A name has more than ${MAX_ARGUMENT_LENGTH} characters.`);
    if (method === 'describeTopic' || method === 'findSinkStarts') return source[method](name);
    if (method === 'readRegistry') return source.readRegistry(name);
    if ((method === 'findOffsets' || method === 'retainsSince') && typeof detail === 'number')
      return source[method](name, detail);
    if (method === 'followHistories' && Array.isArray(detail))
      return source.followHistories(name, detail.map(toStoredHistory));
    if (method === 'readArchive') return source.readArchive(name, toArchiveRequest(detail), directory);
    // The source checks the ranges against the topic.
    if (method === 'fetch' && Array.isArray(detail)) return source.fetch(name, detail as OffsetRange[]);
  }
  throw processError('has sent an invalid request.');
}

function memoryLimitError(limitBytes: number): QueryError {
  return new QueryError(
    'MEMORY_LIMIT',
    `The query ran out of memory. Its limit is ${Math.round(limitBytes / 2 ** 20)} MiB. ` +
      'Read fewer records with a condition on _time, or raise the limit.',
  );
}

function containerMemoryError(): QueryError {
  return new QueryError(
    'MEMORY_LIMIT',
    'The container is almost out of memory. Run the query later, or give the container more memory.',
  );
}

function timeLimitError(timeoutMs: number): QueryError {
  return new QueryError(
    'TIME_LIMIT',
    `The query has reached its time limit of ${timeoutMs / 1000} s. ` +
      'Read fewer records with a condition on _time, or raise the limit.',
  );
}

function crashError(cause: string): QueryError {
  return processError(
    `has crashed (${cause}). No data and no other query is affected. ` +
      'A deeply nested value or expression can cause this. Simplify the query.',
  );
}

function processError(predicate: string): QueryError {
  return new QueryError('ENGINE_FAILED', `The query's process ${predicate}`);
}
