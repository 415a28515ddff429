import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { ROUTES } from './registry-api.ts';

it('documents every route with its operation', () => {
  const page = readFileSync(
    new URL('../../../../../docs/reference/schema-registry-api.md', import.meta.url),
    'utf8',
  );
  const documented = [...page.matchAll(/^\| `([A-Z]+ \/\S*)` \| ([A-Z_]+)/gm)].map(
    ([, line, operation]) => `${line} ${operation}`,
  );
  const isPublic = (path: string): boolean => /^\/(?:$|schemas\/types$|v1\/metadata\/)/.test(path);
  const declared = ROUTES.filter(({ path }) => !isPublic(path)).map(
    ({ method, path, operation }) => `${method} ${path} ${operation}`,
  );
  assert.deepEqual(documented.sort(), declared.sort());
});
