import assert from 'node:assert/strict';
import { it } from 'node:test';
import { parseReport } from '../history/report.ts';
import { WritePauses } from './write-pauses.ts';

it('reports the first client for a partition, and the last stream for a client', () => {
  const pauses = new WritePauses();
  const record = (...lines: string[]): void => lines.forEach((line) => pauses.record(parseReport(line)));
  record('A 900 plain-0 0 java.0/0', 'A 900 plain-0 1 moldau.0/0', 'T 900 tx-java 0 0');
  record('A 900 plain-0 - clicks-a.0/0', 'A 900 plain-0 - clicks-b.0/0');
  pauses.startFault(1000);
  record('A 1010 plain-0 2 java.0/1', 'A 1100 plain-0 - clicks-a.0/1', 'A 3000 plain-0 3 moldau.0/1');
  assert.deepEqual(pauses.idleSince(1050), ['java plain-0', 'tx-java', 'clicks-b']);
  record('A 4000 plain-0 4 java.0/2', 'T 5000 tx-java 1 1', 'A 9000 plain-0 - clicks-b.1/0');
  assert.deepEqual(Object.fromEntries(pauses.resumedAt(['clicks-b'])), {
    partitions: 3000,
    java: 5000,
    moldau: 3000,
    clicks: 1000,
  });
  record('A 9000 plain-0 - clicks-a.0/2', 'A 12000 plain-0 - clicks-a.0/3', 'A 13000 plain-0 - clicks-a.0/4');
  assert.equal(pauses.resumedAt(['clicks-b']).get('clicks'), 12_000);
});
