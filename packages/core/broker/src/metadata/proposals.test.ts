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

test('the proposals of one write share the free space, and those that only remove need none', () => {
  const configure = (name: string, value: string | null): MetadataChange => ({
    kind: 'configs-changed',
    resource: 'group',
    name,
    configs: { a: value },
  });
  const changes: MetadataChange[] = [
    configure('1', 'b'),
    configure('2', 'b'),
    configure('1', null),
    { kind: 'delegation-tokens-changed', added: [], removed: ['leaked'] },
    { kind: 'producer-ids-allocated', next: 1000 },
  ];
  const proposals = changes.map(
    (change) => createProposal(() => ({ changes: [change], response: 0 })).proposal,
  );
  const batch = evaluateProposals(proposals, emptyImage(), JSON.stringify(changes[0]).length);
  assert.deepEqual(batch.changes, changes.toSpliced(1, 1));
});
