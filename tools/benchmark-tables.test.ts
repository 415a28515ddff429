import assert from 'node:assert/strict';
import { test } from 'node:test';
import { figureTable } from './benchmark-tables.ts';

const REPORT = `### Measurements

| row | workload | metric | kafka | kafka-fsync | moldau |
|---|---|---|---:|---:|---:|
| java | Java | throughput, records/s | 201,726 (190,000 to 210,000) |  | 142,993 (130,120 to 150,007) |
| java | Java | server CPU, s per GB | 2.82 | 20.30 |  |
| java-1 | Java | throughput, records/s | 1 | 2 | 3 |

### Ratios

| row | workload | metric | moldau / kafka |
|---|---|---|---:|
| java | Java | throughput, records/s | 0.75 (0.71 to 0.81) |
`;
const COLUMNS = [
  ['Moldau', 'moldau'],
  ['Kafka', 'kafka'],
  ['Ratio', 'moldau / kafka'],
  ['With fsync', 'kafka-fsync'],
] as const;

test("rounds each system's median, and keeps the interval of a ratio", () => {
  const lines = figureTable(REPORT, [['Writes', 'java', 'recordsPerSecond']], COLUMNS).split('\n');
  assert.equal(lines[0], '|  | Moldau | Kafka | Ratio | With fsync |');
  assert.deepEqual(lines.slice(2), ['| Writes | 143,000 | 202,000 | 0.75 (0.71 to 0.81) |  |']);
});

test('fails if the report lacks the row, or its figure for the first column', () => {
  assert.throws(() => figureTable(REPORT, [['', 'consume', 'recordsPerSecond']], COLUMNS), /row consume/);
  assert.throws(
    () => figureTable(REPORT, [['', 'java', 'cpuSecondsPerGb']], COLUMNS),
    /server CPU.*row java/,
  );
});
