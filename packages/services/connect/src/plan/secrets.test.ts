import assert from 'node:assert/strict';
import { test } from 'node:test';
import { changedDestination } from './secrets.ts';

test('a change of how the server is verified counts as another destination', () => {
  for (const name of ['database.sslmode', 'database.sslrootcert', 'database.hostname'])
    assert.equal(changedDestination('database.password', { [name]: 'a' }, { [name]: 'b' }), name);
});
