import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Sample } from '../measurement.ts';
import { type RunResult, writeBrokerReport } from './broker-report.ts';

const rounds = (system: Sample['system'], ...values: number[]): Sample[] =>
  values.map((value, index) => ({
    system,
    row: 'java',
    metric: 'recordsPerSecond',
    value,
    round: index + 1,
  }));

function render(changes: Partial<RunResult>): string {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-report-'));
  const result: RunResult = {
    rounds: 3,
    scale: 1,
    machine: { cpu: 'a processor', cores: 2, memoryGb: 24, filesystem: 'ext4', node: '26.10.0' },
    systems: (['kafka', 'moldau', 'kafka-cluster'] as const).map((name) => ({ name, title: name })),
    samples: [...rounds('kafka', 10, 40, 20), ...rounds('moldau', 30, 20, 40)],
    failures: [],
    otherWork: [0],
    ...changes,
  };
  return readFileSync(writeBrokerReport(result, directory.path), 'utf8');
}

test('the command names only the rows and systems that have a result or a failure', () => {
  assert.match(render({}), /^ {4}npm run bench -- broker --rows java --systems moldau,kafka --rounds 3$/m);
  assert.doesNotMatch(render({}), /kafka-cluster/);
  const failure = { scenario: 'failover', system: 'kafka-cluster', round: 1, reason: 'it hung' } as const;
  const text = render({ rounds: 5, failures: [failure] });
  assert.match(text, /-- broker --rows java,failover --systems moldau,kafka,kafka-cluster$/m);
  assert.match(text, /^- failover, kafka-cluster, round 1: it hung$/m);
});

test("shows medians with their range, and the median of the rounds' ratios", () => {
  const text = render({});
  assert.match(text, /^\| java \|.*\| throughput, records\/s \| 20 \(10 to 40\) \| 30 \(20 to 40\) \|$/m);
  assert.match(text, /^\| java \|.*\| throughput, records\/s \| 2\.00 \(0\.50 to 3\.00\) \|$/m);
});

test('warns if other programs were busy', () => {
  assert.doesNotMatch(render({}), /unreliable/);
  assert.match(render({ otherWork: [0, 0.5] }), /unreliable/);
});
