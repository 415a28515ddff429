import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson } from '@moldau/schemas/data/json';
import { chooseColumns } from './choose-columns.ts';
import { FieldNames } from './field-names.ts';
import { JsonCensus } from './json-census.ts';

for (const [common, odd, forMost, forAll] of [
  ['1.5', `${'12345'.repeat(12)}.5`, 'decimal', 'json'],
  ['1.5', '1e300', 'decimal', 'double'],
  ['1.5', '"NaN"', 'decimal', 'json'],
  ['"2026-03-01"', '"soon"', 'date', 'text'],
  ['1', '2', 'bigint', 'bigint'],
] as const)
  test(`one ${odd} among ${common} gives ${forMost}, or ${forAll} if the type must hold every value`, () => {
    const names = new FieldNames();
    const census = new JsonCensus(names);
    for (const json of [odd, common, common, common]) census.add(parseJson(`{"a":${json}}`));
    const choose = (holdsAllValues: boolean): string =>
      chooseColumns({ names, reservedNames: [], censuses: [census], holdsAllValues }).fields[0]!.type.kind;
    assert.deepEqual([choose(false), choose(true)], [forMost, forAll]);
  });
