// Startup time and idle memory. An earlier start has initialized the data directory, so this measures a
// restart and excludes one-time work such as Kafka's format step.
//
// Moldau is started in three ways: from a checkout (as in most rows), through `npm start`, and as the
// installed command, which is bundled into a few files. From a checkout, resolving and linking 700 modules
// takes half of the time.
import type { Values } from '../measurement.ts';
import { memory } from '../../test/harness/process-tree.ts';
import { rowOf, type Scenario, withDataDir, withServer } from './scenario.ts';
import type { System } from '../systems/system.ts';

/** Long enough for work that a server defers until after startup. */
const IDLE_MS = 25_000;

export const startScenario: Scenario = {
  name: 'start',
  groups: ['start'],
  run: (system, bench) =>
    withDataDir(bench.dataDir, async () => {
      await withServer(system, bench.dataDir, () => Promise.resolve());
      const server = await measureStart(system, bench.dataDir);
      const measurements = rowOf('start', 'server', server);
      // Kafka's single result is repeated in each row. An older Moldau's is not, because it would look as if
      // it had been started that way.
      if (system.name === 'moldau-before') return measurements;
      for (const [row, other] of Object.entries(bench.otherStarts)) {
        const values = system.name === other.name ? await measureStart(other, bench.dataDir) : server;
        measurements.push(...rowOf('start', row, values));
      }
      return measurements;
    }),
};

const measureStart = (system: System, dataDir: string): Promise<Values> =>
  withServer(system, dataDir, async (server) => {
    await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
    return { startMs: server.startMs, idleMegabytes: memory(server.pids()).resident / 1e6 };
  });
