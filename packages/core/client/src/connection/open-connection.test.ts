import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';

import { CLIENT_SOFTWARE_VERSION } from './open-connection.ts';

it('reports the version from package.json', () => {
  const file = new URL('../../package.json', import.meta.url);
  assert.equal(
    (JSON.parse(readFileSync(file, 'utf8')) as { version: string }).version,
    CLIENT_SOFTWARE_VERSION,
  );
});
