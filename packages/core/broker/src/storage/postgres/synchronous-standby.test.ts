import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findStandbys } from './synchronous-standby.ts';

/** A client whose name ends in `!` is a logical reader. */
function find(standbyNames: string, clients: string, hasLogicalSlot = false): string {
  const { synchronous, asynchronous } = findStandbys({
    standbyNames,
    hasLogicalSlot,
    clients: clients
      .split(' ')
      .map((name) => ({ name: name.replace('!', ''), isLogical: name.endsWith('!') })),
  });
  return `${synchronous.join(' ')} | ${asynchronous.join(' ')}`.trim();
}

describe('findStandbys', () => {
  const cases = [
    ['', 'a', '| a'],
    ['a', 'b a', 'a | b'],
    ['a', 'b', '| b'],
    ['"DB-1"', 'db-1', 'db-1 |'],
    ['b, a', 'a b', 'b | a'],
    ['c, a', 'a b', 'a | b'],
    ['FIRST 2 (c, b, a)', 'a b c', 'b c | a'],
    ['2 (a,b)', 'a b', 'a b |'],
    ['*', 'a', 'a |'],
    ['*', 'a b', '| a b'],
    ['a', 'a a', '| a a'],
    ['ANY 1 (a, b)', 'a b', '| a b'],
    ['any 1 (a, b)', 'a c', 'a | c'],
    ['ANY 2 (a, b)', 'a b', 'a b |'],
    ['a', 'a debezium! pg_basebackup', 'a |'],
    ['a, debezium', 'a debezium!', '| a'],
    ['*', 'a pg_receivewal', '| a'],
  ] as const;
  for (const [names, clients, expected] of cases)
    it(`finds "${expected}" for synchronous_standby_names "${names}" and the clients ${clients}`, () => {
      assert.equal(find(names, clients), expected);
    });

  it('trusts a provider to choose from a quorum, but not from the other standbys', () => {
    const clients = ['a', 'b', 'c'].map((name) => ({ name, isLogical: false }));
    assert.deepEqual(findStandbys({ standbyNames: 'ANY 1 (a, b)', hasLogicalSlot: false, clients }, true), {
      synchronous: ['a', 'b'],
      asynchronous: ['c'],
    });
  });

  it('does not rely on a wildcard that the reader of a logical slot can match', () => {
    assert.deepEqual([find('*', 'a', true), find('a', 'a', true)], ['| a', 'a |']);
  });
});
