import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BackupAudit } from './backup-audit.ts';
import type { BackupStore } from './backup-store.ts';
import { damageError } from './manifest.ts';

const OLDEST_MS = 1000;
const POINT = { firstTimeMs: OLDEST_MS, unread: [] };

/** Each case describes the head of cycle 2, which would replace cycle 1. */
const HEADS: Record<string, [head: object, expired: number[]]> = {
  'can restore the oldest time': [{}, [1]],
  'starts after the oldest time': [{ point: { ...POINT, firstTimeMs: OLDEST_MS + 1 } }, []],
  'has no point yet': [{ point: null }, []],
  'lacks an unreadable partition': [{ point: { ...POINT, unread: [{ key: 'a-0', endOffset: 1 }] } }, []],
  'belongs to another backup': [{ backupId: 'other' }, []],
  'has lost an object': [{ damage: damageError('data', 'is missing') }, []],
};

for (const [condition, [changes, expired]] of Object.entries(HEADS))
  test(`${expired.length > 0 ? 'deletes' : 'keeps'} a cycle whose successor ${condition}`, async (t) => {
    const head = { backupId: 'own', point: POINT, damage: undefined, ...changes };
    const removed: number[] = [];
    const audit = new BackupAudit({
      listCycles: async () => [1, 2],
      readHead: async () => head,
      removeCycle: async (cycle: number) => void removed.push(cycle),
    } as unknown as BackupStore);
    t.mock.method(audit, 'findDamage', async () => head.damage);
    await audit.expire('own', OLDEST_MS);
    assert.deepEqual(removed, expired);
  });
