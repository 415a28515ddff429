import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { BOUNDARY_VALUES, recordArbitrary, sampleRow } from '../../test-support/data-samples.ts';
import { type PayloadStyle, READABLE, stringifyJson, toPayload } from './payload.ts';
import type { Data } from './schema.ts';

const STYLES: readonly PayloadStyle[] = [READABLE, {}];

test('the compiled writer of a struct writes the text of its payload, and rejects the same values', () => {
  const check = ({ schema, value }: Data): void => {
    for (const style of STYLES)
      assert.equal(
        outcome(() => stringifyJson(value, schema, style)),
        outcome(() => JSON.stringify(toPayload(schema, value, style))),
      );
  };
  fc.assert(fc.property(recordArbitrary(), check));
  // Most of these pairs are invalid.
  for (const type of BOUNDARY_VALUES)
    for (const value of [null, 2 ** 15, 2 ** 31, -0, 0.5, ...BOUNDARY_VALUES.map(({ values }) => values[0])])
      check(sampleRow(type, 1, value));
});

function outcome(write: () => string): string {
  try {
    return write();
  } catch (error) {
    return String(error);
  }
}
