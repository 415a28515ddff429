import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Metric, Sample } from '../measurement.ts';
import { evaluateTargets } from './targets.ts';

const rounds = (system: Sample['system'], row: string, metric: Metric, ...values: number[]): Sample[] =>
  values.map((value, index) => ({ system, row, metric, value, round: index + 1 }));

const outcomes = (...samples: Sample[][]): string[] =>
  evaluateTargets(samples.flat()).map(({ outcome }) => outcome);

test('a target is a minimum if higher is better, and a maximum otherwise', () => {
  assert.deepEqual(
    outcomes(
      rounds('moldau', 'java', 'recordsPerSecond', 11),
      rounds('kafka', 'java', 'recordsPerSecond', 10),
      rounds('moldau', 'java', 'cpuSecondsPerGb', 9),
      rounds('kafka', 'java', 'cpuSecondsPerGb', 10),
    ),
    ['met', 'missed'],
  );
});

test('a latency target is met by the more lenient of its two bounds', () => {
  const moldau = rounds('moldau', 'latency-java', 'endToEndP99', 12);
  const kafka = rounds('kafka', 'latency-java', 'endToEndP99', 7);
  assert.deepEqual(outcomes(moldau, kafka, rounds('moldau', 'latency-java', 'bareP99', 8)), ['met']);
  assert.deepEqual(outcomes(moldau, kafka, rounds('moldau', 'latency-java', 'bareP99', 7)), ['missed']);
});

test('the outcome is unknown if a missing measurement could change it', () => {
  const moldau = rounds('moldau', 'latency-java', 'endToEndP99', 12);
  assert.deepEqual(outcomes(moldau, rounds('moldau', 'latency-java', 'bareP99', 1)), ['unknown']);
  assert.deepEqual(outcomes(moldau, rounds('moldau', 'latency-java', 'bareP99', 8)), ['met']);
});

test('a cold read is compared with loopback, and loopback with its own limit', () => {
  assert.deepEqual(
    outcomes(
      rounds('moldau-cluster', 'cold-read', 'recordsPerSecond', 85),
      rounds('moldau-cluster', 'cold-read', 'limitRecordsPerSecond', 100),
      rounds('moldau-loopback', 'cold-read', 'recordsPerSecond', 100),
      rounds('moldau-loopback', 'cold-read', 'limitRecordsPerSecond', 200),
    ),
    ['met', 'missed'],
  );
});

test('the median decides, and the verdict says if the rounds disagree', () => {
  const verdict = (...values: number[]) => {
    const [first] = evaluateTargets(rounds('moldau-cluster', 'failover', 'takeOverMs', ...values));
    return [first?.outcome, first?.roundsDisagree];
  };
  assert.deepEqual(verdict(1_000, 4_000), ['met', true]);
  assert.deepEqual(verdict(3_500, 4_000), ['missed', false]);
});
