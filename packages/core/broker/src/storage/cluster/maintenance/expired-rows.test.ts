import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Span } from '../sequencer/sequencer.ts';
import { ExpiredRows } from './expired-rows.ts';

const NOW_MS = 4000;

interface Search {
  readonly retentionMs?: number;
  readonly retentionBytes?: number;
  readonly durableEndOffset?: number;
  readonly maxOffset?: number;
}

/** Searches three rows of one record and 100 bytes each, with the timestamps 1000, 2000 and 3000. */
async function findStart(search: Search): Promise<number> {
  const { retentionMs = -1, retentionBytes = -1, durableEndOffset = 3, maxOffset = Infinity } = search;
  const rows = [1000, 2000, 3000].map((maxTimestamp, offset): Span => ({
    baseOffset: offset,
    nextOffset: offset + 1,
    length: 100,
    level: 0,
    maxTimestamp,
  }));
  const spans = async (_logId: number, from: number, limit: number) => rows.slice(from, from + limit);
  const config = { retentionMs, retentionBytes };
  const log = { logId: 1, startOffset: 0, durableEndOffset, sizeInBytes: 300, config };
  return (await new ExpiredRows().find({ spans }, log, NOW_MS, maxOffset)).startOffset;
}

const CASES: Record<string, [search: Search, startOffset: number]> = {
  'retention.ms=0 deletes every older row': [{ retentionMs: 0 }, 3],
  'retention.bytes=0 deletes every row': [{ retentionBytes: 0 }, 3],
  'a row that is exactly retention.ms old stays': [{ retentionMs: 2000 }, 1],
  'a log can shrink to exactly retention.bytes': [{ retentionBytes: 200 }, 1],
  'a row stays until the leader knows that it is committed': [{ retentionMs: 1, durableEndOffset: 2 }, 2],
  'a row stays if it ends after the given offset': [{ retentionMs: 1, maxOffset: 2 }, 2],
};

for (const [name, [search, startOffset]] of Object.entries(CASES))
  test(name, async () => assert.equal(await findStart(search), startOffset));
