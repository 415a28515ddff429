import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rejectEncryptionRules } from './encryption-rules.ts';

test('rejects the encryption of a field or of the payload', () => {
  for (const ruleSet of [
    { domainRules: [{ type: 'CEL' }, { type: 'ENCRYPT' }] },
    { encodingRules: [{ type: 'ENCRYPT_PAYLOAD' }] },
  ])
    assert.throws(() => rejectEncryptionRules({ ruleSet }), { message: /ENCRYPT.*unencrypted/ });
});

test('accepts other rules, a disabled one and a malformed set', () => {
  for (const ruleSet of [
    undefined,
    { domainRules: [{ type: 'CEL' }, { type: 'ENCRYPT', disabled: true }] },
    { domainRules: [null, 1], encodingRules: null, enableAt: 'ALL' },
  ])
    assert.doesNotThrow(() => rejectEncryptionRules({ ruleSet }));
});
