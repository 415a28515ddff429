import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { clientReport, type CellResult, type ClientSample } from './client-report.ts';

const RESULT: CellResult = {
  records: 1000,
  seconds: 1,
  cpuSeconds: 0.5,
  brokerCpuSeconds: 0.95,
  peakBytes: 100e6,
};

function sample(library: string, round: number, result: Partial<CellResult>): ClientSample {
  return { library, system: 'kafka', load: 'consume', bytes: 1024, round, result: { ...RESULT, ...result } };
}

function page(samples: readonly ClientSample[]): string {
  return clientReport({ rounds: 3, scale: 1, samples, failures: [] });
}

describe('clientReport', () => {
  it('shows medians with their range, and the ratio to the best other library', () => {
    const text = page([
      sample('kafkajs', 1, { seconds: 4 }),
      sample('moldau', 1, { seconds: 1 }),
      sample('moldau', 2, { seconds: 2 }),
      sample('moldau', 3, { seconds: 0.5 }),
      sample('other', 1, { seconds: 2 }),
    ]);
    assert.match(
      text,
      /^\| kafka \| 1 KB \| records\/s \| 1,000 \(500 to 2,000\) \| 250 \| 500 \| 2\.00 \|$/m,
    );
    assert.match(text, /^\| broker \| size \| measure \| moldau \| kafkajs \| other \|/m);
  });

  it('lists each row in which Moldau is worse, with the bottleneck and whether the rounds overlap', () => {
    const text = page([
      sample('moldau', 1, { seconds: 2, cpuSeconds: 0.6, brokerCpuSeconds: 1.94 }),
      sample('moldau', 2, { seconds: 2, cpuSeconds: 0.6, brokerCpuSeconds: 1.94 }),
      sample('moldau', 3, { seconds: 1.4, cpuSeconds: 0.42, brokerCpuSeconds: 1.36 }),
      sample('other', 1, { seconds: 1.5, cpuSeconds: 0.7, peakBytes: 90e6 }),
      sample('other', 2, { seconds: 1.5, cpuSeconds: 0.7, peakBytes: 90e6 }),
    ]);
    assert.match(text, /Worse than the best of the others in 3 of 4 rows/);
    assert.match(
      text,
      /^- consume, 1 KB on kafka, records\/s: 0\.75 of other: the broker was the bottleneck \(client core 0\.30, broker core 0\.97\); the rounds overlap$/m,
    );
    assert.match(text, /^- consume, 1 KB on kafka, peak memory, MB: 1\.11 of other$/m);
  });

  it('shows core utilization without a ratio', () => {
    const text = page([sample('moldau', 1, {}), sample('other', 1, { cpuSeconds: 0.9 })]);
    assert.match(text, /^\| kafka \| 1 KB \| client core, busy \| 0\.50 \| 0\.90 \| {2}\|$/m);
    assert.match(text, /^\| kafka \| 1 KB \| broker core, busy \| 0\.95 \| 0\.95 \| {2}\|$/m);
    assert.doesNotMatch(text, /Where Moldau's client is worse/);
  });
});
