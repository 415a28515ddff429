import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pino } from 'pino';
import { AuditLog, MAX_TRACKED_EVENTS } from './audit-log.ts';

const BOB = { principal: 'bob', clientHost: '/10.0.0.9' };

function createAuditLog(clock: { nowMs: number }): { audit: AuditLog; lines: Record<string, unknown>[] } {
  const lines: Record<string, unknown>[] = [];
  const logger = pino(
    { base: null, timestamp: false },
    { write: (line: string) => void lines.push(JSON.parse(line) as Record<string, unknown>) },
  );
  return { audit: new AuditLog(logger, { monotonic: () => clock.nowMs, now: () => 0 }), lines };
}

test('logs a repeated denial once a minute, with its count', () => {
  const clock = { nowMs: 0 };
  const { audit, lines } = createAuditLog(clock);
  for (let i = 0; i < 5; i += 1) audit.denied(BOB, 'write', 'topic orders');
  audit.denied(BOB, 'read', 'topic orders');
  assert.deepEqual(
    lines.map(({ operation, times }) => [operation, times]),
    [
      ['write', undefined],
      ['read', undefined],
    ],
  );
  clock.nowMs = 60_000;
  audit.denied(BOB, 'write', 'topic orders');
  assert.deepEqual(lines[2], {
    level: 30,
    event: 'audit.entry',
    audit: 'denied',
    user: 'bob',
    from: '10.0.0.9',
    operation: 'write',
    what: 'topic orders',
    times: 5,
    msg: 'audit',
  });
});

test('rate-limits a frequent action separately for each resource', () => {
  const clock = { nowMs: 0 };
  const { audit, lines } = createAuditLog(clock);
  for (let i = 0; i < 5; i += 1) audit.recordRateLimited(BOB, 'group.set-offsets', ['g: a', 'g: b']);
  clock.nowMs = 60_000;
  audit.recordRateLimited(BOB, 'group.set-offsets', ['g: b']);
  assert.deepEqual(
    lines.map(({ audit: action, what, times }) => [action, what, times]),
    [
      ['group.set-offsets', 'g: a', undefined],
      ['group.set-offsets', 'g: b', undefined],
      ['group.set-offsets', 'g: b', 5],
    ],
  );
});

test('made-up resource names fill neither the memory nor the log', () => {
  const clock = { nowMs: 0 };
  const { audit, lines } = createAuditLog(clock);
  for (let i = 0; i < MAX_TRACKED_EVENTS + 500; i += 1) audit.denied(BOB, 'read', `topic ${i}`);
  assert.equal(lines.length, MAX_TRACKED_EVENTS);
  clock.nowMs = 60_000;
  audit.denied(BOB, 'read', 'topic new');
  assert.equal(lines.length, MAX_TRACKED_EVENTS + 1);
  assert.equal(lines.at(-1)?.['others'], 500);
});

test('limits the entries per request and truncates long names', () => {
  const { audit, lines } = createAuditLog({ nowMs: 0 });
  audit.record(BOB, 'topic.create', ['x'.repeat(1000), ...Array<string>(149).fill('t')]);
  assert.equal(lines.length, 101);
  assert.equal(lines[0]?.['what'], `${'x'.repeat(300)}…`);
  assert.equal(lines[100]?.['more'], 50);
});

test("a client that is denied on many resources does not hide another client's denial", () => {
  const { audit, lines } = createAuditLog({ nowMs: 0 });
  for (let i = 0; i < MAX_TRACKED_EVENTS + 500; i += 1) audit.denied(BOB, 'read', `topic ${i}`);
  audit.denied({ ...BOB, principal: 'eve' }, 'write', 'topic pay');
  assert.equal(lines.at(-1)?.['user'], 'eve');
});

test('tracks a denial by its truncated name, so that long names do not stay in memory', () => {
  const { audit, lines } = createAuditLog({ nowMs: 0 });
  for (const end of ['a', 'b']) audit.denied(BOB, 'read', `subject ${'x'.repeat(1000)}${end}`);
  assert.equal(lines.length, 1);
});
