// Starts a simulated source whose two tables are copied, for the tests of its boundaries.

import type { RawConfig } from '@moldau/connect/toolkit';
import type { ModelTable } from './postgres-model.ts';
import { parseSourceConfigs, SimulatedSource } from './simulated-source.ts';

interface Tables {
  readonly orders: ModelTable;
  readonly items: ModelTable;
  /** The source may not capture it yet. */
  readonly old: ModelTable;
}

/** The source's oracle checks each boundary while `script` runs. Afterwards, the source must be at one. */
export async function runWithTables(
  script: (source: SimulatedSource, tables: Tables) => Promise<void>,
  { otherTables = 0, raw = {} }: { readonly otherTables?: number; readonly raw?: RawConfig } = {},
): Promise<void> {
  const config = await parseSourceConfigs(raw);
  const source = new SimulatedSource({
    seed: 1,
    config,
    partitions: 2,
    routedTopic: undefined,
    maxLatencyMs: 4,
  });
  const create = (name: string): ModelTable => {
    const table = source.model.createTable(name, 'keyed');
    source.writers.fill(table, 4);
    return table;
  };
  const tables = { orders: create('orders'), items: create('items'), old: create('old') };
  tables.old.selection = 'excluded';
  source.model.otherTables = otherTables;
  await source.run(async () => {
    source.start();
    await source.settle();
    await script(source, tables);
    source.onStep = () => undefined;
    await source.settle();
  });
  source.boundaries.checkCurrent();
}
