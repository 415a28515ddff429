// Runs a query over server-sent events.
//
// Invariant: rows are returned only after the `end` event, so they never appear without their notices.
import { useEffect, useState } from 'react';
import type { Query, QueryEvents, QueryResult } from '../../../src/api/sql/sql-contract.ts';
import { queryClient, RequestError } from '../../data/api.ts';
import { readEvents } from '../../data/server-events.ts';

const RETRY_MS = 1000;
/** The cache key of the editor's own queries, which must not make the user's query wait. */
export const COLUMNS_KEY = 'columns';

export type QueryRun =
  | { readonly state: 'idle' | 'waiting' | 'canceled' }
  | { readonly state: 'running'; readonly progress?: QueryEvents['progress'] }
  | { readonly state: 'failed'; readonly error: RequestError }
  | { readonly state: 'ended'; readonly result: QueryResult; readonly durationMs: number };

/** Runs the query whenever it changes. While too many queries are running, it waits. */
export function useQueryRun({ sql, timeZone }: Query) {
  const [run, setRun] = useState<QueryRun>({ state: sql === '' ? 'idle' : 'running' });
  const [cancellation, setCancellation] = useState<AbortController>();
  const [repeats, setRepeats] = useState(0);
  useEffect(() => {
    setRun({ state: sql === '' ? 'idle' : 'running' });
    if (sql === '') return undefined;
    const stop = new AbortController();
    const attempt = (): void => {
      const startedAt = performance.now();
      fetchResult({ sql, timeZone }, stop.signal, (progress) => setRun({ state: 'running', progress })).then(
        (result) => setRun({ state: 'ended', result, durationMs: Math.round(performance.now() - startedAt) }),
        (cause: Error) => {
          if (stop.signal.aborted) return;
          const error =
            cause instanceof RequestError ? cause : new RequestError(500, cause.name, cause.message);
          if (error.status !== 429) return setRun({ state: 'failed', error });
          void queryClient.cancelQueries({ queryKey: [COLUMNS_KEY] });
          setRun({ state: 'waiting' });
          setTimeout(attempt, RETRY_MS);
        },
      );
    };
    setCancellation(stop);
    attempt();
    return () => stop.abort();
  }, [sql, timeZone, repeats]);
  const cancel = (): void => {
    cancellation?.abort();
    setRun({ state: 'canceled' });
  };
  return { run, cancel, repeat: () => setRepeats(repeats + 1) };
}

/** @throws RequestError */
export async function fetchResult(
  query: Query,
  signal: AbortSignal,
  onProgress?: (progress: QueryEvents['progress']) => void,
): Promise<QueryResult> {
  let columns: QueryResult['columns'] = [];
  const chunks: QueryResult['rows'][] = [];
  for await (const { name, data } of readEvents('/sql/events', signal, query)) {
    if (name === 'progress') onProgress?.(data as QueryEvents['progress']);
    if (name === 'columns') ({ columns } = data as QueryEvents['columns']);
    if (name === 'rows') chunks.push((data as QueryEvents['rows']).rows);
    if (name === 'end') return { columns, rows: chunks.flat(), ...(data as QueryEvents['end']) };
  }
  throw new RequestError(0, 'UNREACHABLE', 'The connection was closed.');
}
