// Runs a search and a live tail over server-sent events, and holds their records.
//
// Invariants:
// - After an outage, a stream resumes from its last cursor or event ID, without a gap or a duplicate.
// - The number of records held is limited, and the tail renders a few times per second at any rate.
import { useEffect, useRef, useState } from 'react';
import type {
  RecordPreview,
  SearchEvents,
  SearchProgress,
  SkippedRecord,
} from '../../../src/api/records/record-contract.ts';
import { RequestError } from '../../data/api.ts';
import { readEvents } from '../../data/server-events.ts';

const MAX_SEARCH_RECORDS = 1000;
export const MAX_TAIL_RECORDS = 200;
const RETRY_MS = 3000;
const RENDER_INTERVAL_MS = 300;

/**
 * Runs `attempt` until it succeeds or fails for a reason other than an outage. Returns a function to stop.
 */
function runWithRetries(
  attempt: (signal: AbortSignal) => Promise<void>,
  onError: (error: RequestError) => void,
): () => void {
  const stop = new AbortController();
  const run = (): void =>
    void attempt(stop.signal).catch((cause: Error) => {
      if (stop.signal.aborted) return;
      const error = cause instanceof RequestError ? cause : new RequestError(500, cause.name, cause.message);
      onError(error);
      if (error.isOutage) setTimeout(run, RETRY_MS);
    });
  run();
  return () => stop.abort();
}

interface SearchState extends SearchProgress {
  readonly records: readonly RecordPreview[];
  readonly isRunning: boolean;
  /** The first event of the search. */
  readonly start?: SearchEvents['start'];
  readonly error?: RequestError;
}

export interface Search extends SearchState {
  readonly cancel: () => void;
  /** Searches on from the cursor. */
  readonly resume: () => void;
}

const INITIAL: SearchState = {
  records: [],
  isRunning: true,
  scanned: 0,
  skipped: 0,
  skippedRecords: [],
  remaining: 0,
  cursor: null,
};

/** Runs a search. The component must be remounted when `url` changes. */
export function useSearch(url: string): Search {
  const [state, setState] = useState(INITIAL);
  const latest = useRef(state);
  const { isRunning } = state;
  const update = (changes: Partial<SearchState>): void =>
    setState((latest.current = { ...latest.current, ...changes }));
  useEffect(() => {
    if (!isRunning) return undefined;
    const attempt = async (signal: AbortSignal): Promise<void> => {
      const before = latest.current;
      for await (const { name, data } of readEvents(url, signal, { cursor: before.cursor ?? undefined })) {
        if (name === 'start') {
          const start = data as SearchEvents['start'];
          update({
            start: before.cursor === null ? start : before.start,
            remaining: start.remaining,
            error: undefined,
          });
        } else if (name === 'progress') {
          const progress = data as SearchEvents['progress'];
          const { records } = latest.current;
          update({
            ...progress,
            records:
              progress.records.length === 0
                ? records
                : [...records, ...progress.records].slice(-MAX_SEARCH_RECORDS),
            scanned: before.scanned + progress.scanned,
            skipped: before.skipped + progress.skipped,
            skippedRecords: before.skipped > 0 ? before.skippedRecords : progress.skippedRecords,
          });
          // Without a cursor, a retry would start from the beginning.
          if (progress.cursor === null) break;
        } else break;
      }
      update({ isRunning: false });
    };
    return runWithRetries(attempt, (error) => update({ error, isRunning: error.isOutage }));
  }, [url, isRunning]);
  return {
    ...state,
    cancel: () => update({ isRunning: false }),
    resume: () => update({ isRunning: true, error: undefined }),
  };
}

interface Tail {
  /** The last records received, newest first. */
  readonly records: readonly RecordPreview[];
  readonly received: number;
  readonly skipped: number;
  readonly skippedRecords: readonly SkippedRecord[];
  readonly error?: RequestError;
}

/** Follows a topic from `position` while `isActive`. A pause closes the connection and keeps the position. */
export function useTail(url: string, position: string | undefined, isActive: boolean): Tail {
  const [tail, setTail] = useState<Tail>({ records: [], received: 0, skipped: 0, skippedRecords: [] });
  const latest = useRef(tail);
  const lastEventId = useRef<string>(undefined);
  useEffect(() => {
    if (!isActive || position === undefined) return undefined;
    const attempt = async (signal: AbortSignal): Promise<void> => {
      const before = latest.current;
      for await (const { name, id, data } of readEvents(url, signal, {
        lastEventId: lastEventId.current ?? position,
      })) {
        lastEventId.current = id;
        const { records, received } = latest.current;
        if (name === 'records') {
          const added = (data as RecordPreview[]).reverse();
          // Records arrive by partition. The sort is stable, so it keeps their order for equal timestamps.
          const merged = [...added, ...records]
            .slice(0, MAX_TAIL_RECORDS)
            .sort((a, b) => b.timestamp - a.timestamp);
          latest.current = { ...latest.current, records: merged, received: received + added.length };
        } else {
          const { skipped, skippedRecords } = data as SearchProgress;
          latest.current = {
            records,
            received,
            skipped: before.skipped + skipped,
            skippedRecords: before.skipped > 0 ? before.skippedRecords : skippedRecords,
          };
        }
      }
    };
    const stop = runWithRetries(attempt, (error) => (latest.current = { ...latest.current, error }));
    const timer = setInterval(() => setTail(latest.current), RENDER_INTERVAL_MS);
    return () => {
      stop();
      clearInterval(timer);
      setTail(latest.current);
    };
  }, [url, position, isActive]);
  return tail;
}
