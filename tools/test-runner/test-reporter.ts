// A node:test reporter that sends one report per file from the worker (test-process.ts) to its parent.
import { relative } from 'node:path';
import { Transform } from 'node:stream';
import type { EventData } from 'node:test';
import type { TestEvent } from 'node:test/reporters';
import { inspect } from 'node:util';
import { isTimeout } from '@moldau/runtime/test-support/timeout-error';

/** The nesting level of a file in the test tree. */
const FILE_NESTING = 1;

export interface FileReport {
  readonly ms: number;
  readonly passed: number;
  readonly skipped: number;
  /** The location, name and error of each failed test. */
  readonly failures: readonly string[];
  /** Every failure is a timeout, which cannot mean lost or wrong data. */
  readonly timedOut?: true;
  /** The size of the process after the file. Absent if it has exited. */
  readonly residentBytes?: number;
}

let passed = 0;
let skipped = 0;
let timeouts = 0;
let failures: string[] = [];

function onEvent({ type, data }: TestEvent): void {
  // Such a test would run after the last report. See test-tracking.ts.
  if (type === 'test:enqueue' && data.nesting < FILE_NESTING && data.name !== 'files')
    failures.push(`✖ ${data.name} was defined after the tests had begun. In a test, use t.test().\n`);
  if ((type !== 'test:pass' && type !== 'test:fail') || data.nesting < FILE_NESTING) return;
  if (type === 'test:fail') {
    if (!failedInSubtest(data)) failures.push(formatFailure(data));
    if (isTimeout(data.details.error)) timeouts++;
  } else if (data.skip !== undefined) skipped++;
  else if (data.details.type !== 'suite') passed++;
  if (data.nesting > FILE_NESTING) return;
  const residentBytes = process.memoryUsage.rss();
  const report: FileReport = {
    ms: data.details.duration_ms,
    passed,
    skipped,
    failures,
    residentBytes,
    ...(timeouts > 0 && timeouts === failures.length && { timedOut: true }),
  };
  process.send?.(report);
  [passed, skipped, timeouts, failures] = [0, 0, 0, []];
}

/** node:test expects a stream of output. This one prints nothing. */
export default new Transform({
  writableObjectMode: true,
  transform(event: TestEvent, _, done) {
    onEvent(event);
    done();
  },
});

/** Returns true if the test failed only because of a subtest, which is reported separately. */
function failedInSubtest({ details: { error } }: EventData.TestFail): boolean {
  return 'failureType' in error && error.failureType === 'subtestsFailed';
}

function formatFailure({ name, file, line, details: { duration_ms, error } }: EventData.TestFail): string {
  const location = file === undefined ? '' : `test at ${relative('', file)}:${line}\n`;
  const reason = inspect(error.cause ?? error).replaceAll(/^/gm, '  ');
  return `${location}✖ ${name} (${duration_ms.toFixed(0)} ms)\n${reason}\n`;
}
