// Runs each query in a process of its own, and limits how many run at once.
//
// Invariants:
// - A query counts from its first `next()` until its process is gone, even if its events are not read.
// - When an iteration has ended, in any way, the process is gone.

import type { Clock } from '@moldau/runtime';
import type { Notice, QueryEvent, QueryRequest } from '../query.ts';
import { QueryError } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';
import { startQueryProcess } from './query-process.ts';
import { RunningQuery } from './running-query.ts';

interface QueryRunnerOptions {
  readonly clock: Clock;
  readonly maxQueries: number;
  /** Applies to the queries that have an `owner`. Default: `maxQueries`. */
  readonly maxQueriesPerOwner?: number | undefined;
  /** Replaces the child process in tests. */
  readonly startProcess?: typeof startQueryProcess;
}

interface RunOptions {
  /** Its notices are added to those of the `end` event. */
  readonly source: TopicSource & { notices?(): readonly Notice[] };
  /** Kills the query. The iteration then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** Identifies the user. */
  readonly owner?: string | object | undefined;
}

export class QueryRunner {
  readonly #options: QueryRunnerOptions;
  readonly #owners = new Map<RunningQuery, RunOptions['owner']>();

  constructor(options: QueryRunnerOptions) {
    this.#options = options;
  }

  /** Yields the events of a query, which pauses while the caller does not read them. Throws QueryError. */
  async *run(request: QueryRequest, { source, signal, owner }: RunOptions): AsyncGenerator<QueryEvent, void> {
    const { clock, startProcess = startQueryProcess } = this.#options;
    signal?.throwIfAborted();
    this.#checkCapacity(owner);
    const query = new RunningQuery(request, { clock, source, startProcess });
    const abort = (): void => query.stop(signal!.reason);
    signal?.addEventListener('abort', abort);
    this.#owners.set(query, owner);
    const released = query.exited.then(() => {
      signal?.removeEventListener('abort', abort);
      this.#owners.delete(query);
    });
    let event: QueryEvent;
    try {
      while ((event = await query.next()).type !== 'end') yield event;
    } finally {
      query.stop();
      await released;
    }
    yield { ...event, notices: [...(source.notices?.() ?? []), ...event.notices] };
  }

  #checkCapacity(owner: RunOptions['owner']): void {
    const { maxQueries, maxQueriesPerOwner = maxQueries } = this.#options;
    if (this.#owners.size >= maxQueries) throw tooManyQueries(`${maxQueries}`);
    const own = [...this.#owners.values()].filter((other) => other === owner);
    if (owner !== undefined && own.length >= maxQueriesPerOwner)
      throw tooManyQueries(`${maxQueriesPerOwner} for each user`);
  }
}

function tooManyQueries(limit: string): QueryError {
  return new QueryError(
    'TOO_MANY_QUERIES',
    `Too many queries are running. The limit is ${limit}. Retry when one has ended.`,
  );
}
