import assert from 'node:assert/strict';
import test from 'node:test';
import { testAcl } from '@moldau/protocol/test-support';
import { emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import { evaluateProposals, createProposal, SECURITY_RESERVE_BYTES } from './proposals.ts';

test('full metadata still accepts an ACL, until the security reserve is used up', () => {
  const fits = (change: MetadataChange, freeBytes: number): boolean =>
    evaluateProposals(
      [createProposal(() => ({ changes: [change], response: 0 })).proposal],
      emptyImage(),
      freeBytes,
    ).changes.length > 0;
  const acl: MetadataChange = { kind: 'acls-changed', added: [testAcl()], removed: [] };
  const config: MetadataChange = {
    kind: 'configs-changed',
    resource: 'group',
    name: 'g',
    configs: { a: 'b' },
  };
  assert.deepEqual([fits(config, 0), fits(acl, 0), fits(acl, -SECURITY_RESERVE_BYTES)], [false, true, false]);
});
