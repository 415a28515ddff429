import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assessHealth, type HealthFacts, PROBLEM_CODES } from '@moldau/broker/health';
import { CONSOLE_PROBLEM_CODES } from './overview-contract.ts';
import { describeProblem, KOREAN_PROBLEMS, PROBLEM_TITLES } from './problem-texts.ts';

const CODES = [...PROBLEM_CODES, ...CONSOLE_PROBLEM_CODES];
const KOREAN = /\p{sc=Hangul}/u;
const MIB = 2 ** 20;

test('has a Korean title, message and remedy for every problem', () => {
  assert.deepEqual(Object.keys(KOREAN_PROBLEMS).toSorted(), CODES.toSorted());
  for (const code of CODES) {
    for (const text of KOREAN_PROBLEMS[code]!('1', '2', '3')) assert.match(text, KOREAN, code);
    if (!code.startsWith('more_')) assert.match(PROBLEM_TITLES[code.split('.')[0]!]?.ko ?? '', KOREAN, code);
  }
});

test("keeps the numbers and the commands of a broker's problems in Korean", () => {
  const facts: HealthFacts = {
    nowMs: 0,
    postgresError: 'error 1',
    oldestSnapshot: { kind: 'session', name: '77', ageMs: 9e6, journalBytes: 5 * MIB },
    postgresLoad: { bytes: 93e9, bytesPerSecond: 4.2e6 },
    objectStorageError: 'error 2',
    gcBacklogMs: 9e6,
    mergeBacklogRatio: 0.7,
    erasureOverdueMs: 120_000,
    lease: 'removed',
    disk: { free: 80 * MIB, total: 1000 * MIB },
    isDiskFull: false,
    offlinePartitions: ['orders-3'],
    certificates: [{ listener: 'SSL', validUntilMs: 1000 }],
    registryError: 'error 4',
    connectError: 'error 5',
    failedConnectors: ['sink-6'],
    stalledConnectors: [{ name: 'sink-8', expiresAtMs: 9e8 }],
    backup: { ageMs: 90_000, hasPoint: true, error: 'error 7' },
    sinks: {
      waits: [{ connector: 'sink-9', topic: 'orders' }],
      gaps: [undefined, -9e8].map((waitsSinceMs) => {
        const place = { topic: 'orders', topicId: '', partition: 3, start: 40, end: 52 };
        return { group: 'g', connector: 'sink-9', ...place, waitsSinceMs };
      }),
    },
    isFenced: true,
  };
  const { problems } = assessHealth(facts);
  assert.equal(problems.length, 20);
  for (const problem of problems) {
    const { text } = describeProblem(problem, 'ko');
    assert.doesNotMatch(text, /undefined/);
    for (const part of describeProblem(problem, 'en').text.match(/\d+|"[^"]+"/g) ?? [])
      assert.ok(text.includes(part), `${problem.code} lacks ${part}`);
  }
});
