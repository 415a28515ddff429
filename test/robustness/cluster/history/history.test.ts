import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { History } from './history.ts';
import { parseReport } from './report.ts';

/**
 * A valid history: two plain records in one partition, and one committed and one aborted transaction in
 * another. A group and the final reader have read them.
 */
const VALID = [
  'A 1 plain-0 0 w/0',
  'A 2 plain-0 1 w/1',
  'A 2 moved-0 0 tx-w/0',
  'A 2 moved-0 1 tx-w/1',
  'T 3 tx-w 0 1',
  'A 4 moved-0 3 tx-w/2',
  'X 5 tx-w 2 2',
  'R 5 group plain-0 0 w/0',
  'R 5 group moved-0 0 tx-w/0',
  'R 6 group moved-0 1 tx-w/1',
  'R 6 group plain-0 1 w/1',
  'C 7 group plain-0 2',
  'R 8 end plain-0 0 w/0',
  'R 8 end plain-0 1 w/1',
  'R 8 end moved-0 0 tx-w/0',
  'R 8 end moved-0 1 tx-w/1',
];

function check(lines: readonly string[]): readonly string[] {
  const history = new History();
  for (const line of lines) history.record(parseReport(line));
  return history.check();
}

/** Asserts that the modified history has at least one violation that matches the pattern. */
function assertFinds(change: (lines: string[]) => string[], expected: RegExp): void {
  const found = check(change([...VALID]));
  assert.ok(
    found.some((violation) => expected.test(violation)),
    `found: ${found.join('; ')}`,
  );
}

const without =
  (...lines: readonly string[]) =>
  (all: string[]): string[] => {
    for (const line of lines) assert.ok(all.includes(line));
    return all.filter((one) => !lines.includes(one));
  };

describe('History', () => {
  it('reports no violations for a valid history', () => {
    assert.deepEqual(check(VALID), []);
  });

  it('finds a lost record', () => {
    assertFinds(
      without('R 8 end plain-0 1 w/1'),
      /1 acknowledged records are lost: w\/1 \(offset 1 of plain-0\)/,
    );
    assertFinds(without('R 8 end moved-0 1 tx-w/1'), /acknowledged records are lost: tx-w\/1/);
  });

  it('finds a duplicated record', () => {
    assertFinds((lines) => [...lines, 'R 8 end plain-0 2 w/1'], /stored 2 times: w\/1 at 2 of plain-0/);
  });

  it('finds reordered records', () => {
    const swapped = ['A 1 p-0 0 w/1', 'A 1 p-0 1 w/0', 'R 2 end p-0 0 w/1', 'R 2 end p-0 1 w/0'];
    assert.match(check(swapped).join(), /out of order: w\/0 at 1 of p-0 comes after number 1/);
  });

  it('finds an offset that was assigned twice', () => {
    assertFinds(
      (lines) => ['A 0 plain-0 1 other/0', ...lines],
      /offset 1 of plain-0 was other\/0, and w\/1 was ack/,
    );
    // A record that was never acknowledged, but was read and later disappeared.
    assertFinds((lines) => ['R 0 group plain-0 1 other/0', ...lines], /offset 1 of plain-0 was other\/0/);
    assertFinds(
      (lines) => ['R 0 group plain-0 9 other/0', ...lines],
      /1 records read by group no longer exist/,
    );
  });

  it('finds an aborted record that was read', () => {
    assertFinds(
      (lines) => [...lines, 'R 6 group moved-0 3 tx-w/2'],
      /1 aborted records were read by group: tx-w\/2/,
    );
  });

  it('finds a record that a group did not read', () => {
    assertFinds(without('R 6 group moved-0 1 tx-w/1'), /1 records were not seen by group: tx-w\/1/);
  });

  it('requires a late reader to see every record below its last offset', () => {
    const late = ['R 6 late-1 plain-0 1 w/1', 'R 6 late-1 moved-0 0 tx-w/0'];
    assertFinds((lines) => [...lines, ...late], /1 records were not seen by late-1: w\/0/);
    assert.deepEqual(check([...VALID, 'R 6 late-1 plain-0 0 w/0', ...late]), []);
    assertFinds((lines) => [...lines, ...late, ...late], /stored 2 times: w\/1/);
  });

  it('requires a transaction with an unknown outcome to be atomic', () => {
    const unknown = VALID.map((line) => (line === 'T 3 tx-w 0 1' ? 'U 3 tx-w 0 1 timed out' : line));
    assert.deepEqual(check(unknown), []);
    assert.deepEqual(check(unknown.filter((line) => !/^R .* tx-w/.test(line))), []);
    const part = unknown.filter((line) => !/^R .* tx-w\/1/.test(line));
    assert.match(
      check(part).join(),
      /partial transaction: 1 of the 2 records starting at tx-w\/0 are stored/,
    );
  });

  it('finds a reader position, committed offset or high watermark that decreased', () => {
    assertFinds(
      (lines) => [...lines, 'R 9 group plain-0 1 w/1'],
      /group read plain-0 at 1, below its committed offset 2/,
    );
    const history = new History();
    for (const line of VALID) history.record(parseReport(line));
    history.observeHighWatermark('plain-0', { requestedAt: 3, receivedAt: 4, value: 1 });
    history.observeCommitted('group', 'plain-0', { requestedAt: 8, receivedAt: 9, value: 1 });
    assert.deepEqual(history.check(), [
      'the high watermark of plain-0 decreased from 2 (received at 2) to 1 (requested at 3)',
      'the committed offset of group for plain-0 decreased from 2 (received at 7) to 1 (requested at 8)',
    ]);
  });

  it('rejects malformed report lines', () => {
    for (const line of ['', 'hello', 'A 1 plain-0 x w/1', 'R 1 group plain-0 1', 'A 1 plain-0 1 noslash'])
      assert.throws(() => parseReport(line));
  });
});
