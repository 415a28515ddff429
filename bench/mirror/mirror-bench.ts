// `npm run bench -- mirror`: measures a mirror's throughput, lag, promotion and switch. See README.md.
//
// Invariants:
// - The target runs on one core. The source, the proxy and the clients share the other.
// - The report is written after each part, so a failure loses only that part.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { flag } from '../../test/harness/flags.ts';
import { pin } from '../../test/harness/process-tree.ts';
import { checkDataDir, coresInUse, machine } from '../machine.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, noiseWarning, page, today, writeReport } from '../report.ts';
import { LOAD_CORE } from '../systems/system.ts';
import { measureLag } from './lag.ts';
import { measurePromotion } from './promotion.ts';
import { measureSwitch } from './switch.ts';
import { measureThroughput } from './throughput.ts';

const PARTS = {
  throughput: { title: 'Throughput', measure: measureThroughput },
  lag: { title: 'Lag', measure: measureLag },
  promote: { title: 'Promotion', measure: measurePromotion },
  switch: { title: 'Switch', measure: measureSwitch },
};
const FLAGS = {
  only: flag.choices('the parts', ['throughput', 'lag', 'promote', 'switch']),
  scale: flag.number('multiplies the backlogs and the durations', 1),
  out: OUT_FLAG,
};

/** Returns the path of the report. */
export async function mirrorBench(args: readonly string[], dataDir: string): Promise<string> {
  const { only, scale, out } = readOptions('npm run bench -- mirror [FLAG...]', FLAGS, args);
  mkdirSync(dataDir, { recursive: true });
  checkDataDir(dataDir);
  const { cores, cpu, memoryGb, filesystem, node } = machine(dataDir);
  const blocks = [
    `# Mirroring (${today()})`,
    `${cores} cores of ${cpu}, ${memoryGb} GB, ${filesystem}, Node ${node}.\n` +
      'See [the method](../README.md#mirroring).',
    scale < 1 ? `Amounts × ${scale}: a smoke test, not a result.` : '',
  ];
  // A partial run must not replace the report of a whole one.
  const name = [today(), 'mirror', ...(only === FLAGS.only.parse([]) ? [] : only)].join('-');
  pin([process.pid], LOAD_CORE);
  let file = '';
  for (const part of only) {
    const { title, measure } = PARTS[part];
    const directory = join(dataDir, part);
    mkdirSync(directory);
    blocks.push(`## ${title}${noiseWarning(await coresInUse())}`);
    try {
      blocks.push(...(await measure(directory, scale)));
    } catch (error) {
      log(`FAILED: ${(error as Error).stack}`);
      // The other lines may contain local paths.
      blocks.push(`Failed: ${(error as Error).message.split('\n', 1)[0]}`);
      process.exitCode = 1;
    }
    file = writeReport(out, name, { md: page(...blocks) });
    rmSync(directory, { recursive: true, force: true });
  }
  return file;
}
