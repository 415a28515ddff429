import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { encryptForPermit, SwitchPermit } from './switch-permit.ts';

test('decrypts only a text that was encrypted for the same permit', () => {
  const random = new SeededRandom(1);
  const permit = new SwitchPermit(random);
  const encrypted = encryptForPermit(permit.text, 'pass.word', random)!;
  assert.equal(permit.decrypt(encrypted), 'pass.word');
  assert.equal(new SwitchPermit(random).decrypt(encrypted), undefined);
  for (const invalid of ['', 'pass.word', encrypted.slice(0, -4), `${permit.text}.word`])
    assert.equal(permit.decrypt(invalid), undefined);
  assert.equal(encryptForPermit('forged', 'pass.word', random), undefined);
});
