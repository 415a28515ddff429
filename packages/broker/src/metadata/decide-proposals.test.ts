import assert from 'node:assert/strict';
import test from 'node:test';
import { emptyImage } from '../image/apply-change.ts';
import type { MetadataChange } from '../image/change.ts';
import { aclOf } from '../testing/acls.ts';
import { decideAll, proposalOf, SECURITY_RESERVE_BYTES } from './decide-proposals.ts';

test('full metadata still accepts an ACL, until the security reserve is used up', () => {
  const fits = (change: MetadataChange, freeBytes: number): boolean =>
    decideAll([proposalOf(() => ({ changes: [change], answer: 0 })).proposal], emptyImage(), freeBytes)
      .changes.length > 0;
  const acl: MetadataChange = { kind: 'acls-changed', added: [aclOf()], removed: [] };
  const config: MetadataChange = {
    kind: 'configs-changed',
    resource: 'group',
    name: 'g',
    configs: { a: 'b' },
  };
  assert.deepEqual([fits(config, 0), fits(acl, 0), fits(acl, -SECURITY_RESERVE_BYTES)], [false, true, false]);
});
