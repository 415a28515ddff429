// A sink whose destination is an object of the test.

import { defineSink, type SinkDefinition } from '../src/api/connector.ts';

/** Stores the values by connector name, and throws the error that `errors` has for that name. */
export function memorySink(
  written: Record<string, unknown[]>,
  errors: ReadonlyMap<string, Error> = new Map(),
): SinkDefinition {
  return defineSink({
    name: 'memory',
    doc: 'for the test',
    configDef: {},
    open: ({ name }) => ({
      async write(records) {
        if (errors.has(name)) throw errors.get(name)!;
        (written[name] ??= []).push(...records.map(({ value }) => value));
      },
    }),
  });
}
