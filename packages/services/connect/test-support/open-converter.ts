// Test support: opens a converter from its config, as a connector would.

import assert from 'node:assert/strict';
import { SimulatedClock } from '@moldau/runtime/simulated';
import type { Converter } from '../src/converters/converter.ts';
import { planConversion } from '../src/runtime/conversion.ts';

/**
 * Opens a value converter.
 *
 * @param name a short name such as `avro`, or a Java class name
 * @param config the converter's configs without the `value.converter.` prefix
 */
export function openConverter(
  name: string,
  config: Readonly<Record<string, unknown>> = {},
  clock = new SimulatedClock(),
): Converter {
  const errors: string[] = [];
  const planned = planConversion(
    { 'key.converter': undefined, 'value.converter': name, transforms: [], predicates: [] },
    Object.fromEntries(Object.entries(config).map(([key, value]) => [`value.converter.${key}`, value])),
    { connector: 'test', providers: new Map() },
    errors,
  );
  assert.deepEqual(errors, []);
  return planned(clock).value!;
}
