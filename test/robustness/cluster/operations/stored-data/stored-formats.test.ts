// Keeps the newest fixture current, so that the next change of a format has a fixture of the version before.
// The cases `stored-*` open every fixture, and thereby require the migration.
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { FIXTURE_INDEX, INDEX_FILE, NEWEST_FIXTURE } from './fixture-index.ts';
import { listMigrations, STORED_FORMATS } from './stored-formats.ts';

const REMEDY =
  'Commit the change with its migration, run "npm run release:fixtures", and commit the new fixture. ' +
  'See docs/internals/releasing.md.';

test('the newest fixture has the version of each format that the build stores', () => {
  const changes = Object.entries(STORED_FORMATS)
    .filter(([format, version]) => NEWEST_FIXTURE.formats[format] !== version)
    .map(([format, version]) => `${format} from ${NEWEST_FIXTURE.formats[format] ?? 'none'} to ${version}`);
  assert(changes.length === 0, `No fixture has these changed formats: ${changes.join(', ')}. ${REMEDY}`);
});

// A change without a new version needs a migration too, or else the newest fixture does not open.
test('no migration is newer than the newest fixture', () => {
  const added = listMigrations().filter((file) => !FIXTURE_INDEX.migrations.includes(file));
  assert(
    added.length === 0,
    `These migrations are new, so a stored format has changed: ${added.join(', ')}. ${REMEDY} ` +
      `If they convert only data that is older than ${NEWEST_FIXTURE.commit}, add them to ${INDEX_FILE}.`,
  );
});

test('the index lists every fixture, so that the gate opens it', () => {
  assert.deepEqual(
    readdirSync(dirname(INDEX_FILE)).toSorted(),
    [...FIXTURE_INDEX.fixtures.map(({ commit }) => `${commit}.tar.zst`), 'index.json'].toSorted(),
  );
});
