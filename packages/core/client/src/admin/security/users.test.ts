import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import { test } from 'node:test';
import { saltPassword } from './users.ts';

test('computes the salted password of the RFC 7677 example', async () => {
  // The example in RFC 7677 uses the password `pencil`, with the salt and iteration count of the first server
  // message.
  const salt = Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64');
  const salted = await saltPassword('pencil', salt, 4_096, 'SCRAM-SHA-256');
  assert.equal(
    Buffer.from(salted).toString('hex'),
    'c4a49510323ab4f952cac1fa99441939e78ea74d6be81ddf7096e87513dc615d',
  );
  assert.equal((await saltPassword('pencil', salt, 4_096, 'SCRAM-SHA-512')).length, 64);
});

test('hashes the password without Unicode normalization, as authenticating clients do', async () => {
  const salt = Buffer.from('salt');
  const password = '\uFB01sh';
  assert.deepEqual(
    Buffer.from(await saltPassword(password, salt, 4_096, 'SCRAM-SHA-256')),
    pbkdf2Sync(password, salt, 4_096, 32, 'sha256'),
  );
});
