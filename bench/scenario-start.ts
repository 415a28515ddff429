// Start time and idle memory. The data folder has been set up by an earlier start, so that one-time work (Kafka formats
// its folder with a JVM of its own) does not count: this is what a restart costs.
//
// Moldau is started in three ways: the program of a checkout, as most rows have it; that through `npm start`; and the command as it is installed, whose code is
// in few files. Finding and linking 700 modules takes half of the first one's time.
import type { Figure } from './measurement.ts';
import { memory } from './process-tree.ts';
import { withDataDir, withServer, type Scenario } from './scenario.ts';
import type { System } from './system.ts';

/** Long enough for what a server puts off until after its start. */
const SETTLE_MS = 25_000;

export const startScenario: Scenario = {
  name: 'start',
  groups: ['start'],
  run: (system, bench) =>
    withDataDir(bench.dataDir, async () => {
      await withServer(system, bench.dataDir, () => Promise.resolve());
      const server = await startOf(system, bench.dataDir);
      const figures = figuresOf('server', server);
      // Kafka's one way stands against each of ours; an older Moldau's would pass for the same way.
      if (system.name === 'moldau-before') return figures;
      for (const [row, other] of Object.entries(bench.otherStarts))
        figures.push(
          ...figuresOf(row, system.name === other.name ? await startOf(other, bench.dataDir) : server),
        );
      return figures;
    }),
};

interface Start {
  readonly startMs: number;
  readonly idleMegabytes: number;
}

const startOf = (system: System, dataDir: string): Promise<Start> =>
  withServer(system, dataDir, async (server) => {
    await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
    return { startMs: server.startMs, idleMegabytes: memory(server.pids()).resident / 1e6 };
  });

const figuresOf = (row: string, { startMs, idleMegabytes }: Start): Figure[] => [
  { group: 'start', row, metric: 'startMs', value: startMs },
  { group: 'start', row, metric: 'idleMegabytes', value: idleMegabytes },
];
