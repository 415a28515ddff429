// Reads `fixtures/index.json`, which lists the fixtures from the oldest to the newest.
//
// Invariant: test/suites.ts imports this file, so it imports none of the product.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Each part of a fixture has a case. fixture-archive.ts shows its files. */
export type Part = 'directory' | 'cluster' | 'backup' | 'plain-backup' | 'standby';

export interface Fixture {
  /** The commit whose build has written the fixture. */
  readonly commit: string;
  readonly parts: readonly Part[];
  /** The version of each format in it. A format that had no version yet is missing. */
  readonly formats: Readonly<Record<string, number>>;
}

export interface FixtureIndex {
  readonly fixtures: readonly Fixture[];
  /** The steps of @moldau/migrations. All of them convert data that is older than the newest fixture. */
  readonly migrations: readonly string[];
}

export const INDEX_FILE: string = join(import.meta.dirname, 'fixtures', 'index.json');
export const FIXTURE_INDEX = JSON.parse(readFileSync(INDEX_FILE, 'utf8')) as FixtureIndex;
export const NEWEST_FIXTURE: Fixture = FIXTURE_INDEX.fixtures.at(-1)!;

export function caseName({ commit }: Fixture, part: Part): string {
  return `stored-${commit}-${part}`;
}
