// `npm run bench -- NAME`: runs one benchmark, and prints its report. See README.md.
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../test/harness/install-cache.ts';
import { type Benchmark, BENCHMARKS } from './benchmarks.ts';
import { cleanUpAtExit, CommandFailed } from './child.ts';
import { checkDataDir, UnsuitableDisk } from './machine.ts';
import { NotFound } from './systems/kafka.ts';

/** Errors that are printed without a stack trace. */
const EXPECTED_ERRORS = [NotFound, CommandFailed, UnsuitableDisk];

const USAGE = `usage: npm run bench -- NAME [FLAG...]    --help lists the flags of NAME
       npm run bench -- NAME --smoke      only checks that the benchmark works

${Object.entries(BENCHMARKS)
  .map(([name, { description }]) => `  ${name.padEnd(10)} ${description}\n`)
  .join('')}`;

async function runBenchmark(benchmark: Benchmark, args: readonly string[]): Promise<string> {
  const dataDir = join(root, '.cache', 'bench-data', String(process.pid));
  cleanUpAtExit(dataDir);
  mkdirSync(dataDir, { recursive: true });
  if (args.length === 1 && args[0] === '--smoke')
    return benchmark.run(
      [...benchmark.smoke.split(' '), '--out', join(root, '.cache', 'bench-smoke')],
      dataDir,
    );
  if (!args.includes('--help')) checkDataDir(dataDir);
  return benchmark.run(args, dataDir);
}

const [name = '--help', ...args] = process.argv.slice(2);
if (name === '--help') {
  process.stdout.write(USAGE);
} else if (!Object.hasOwn(BENCHMARKS, name)) {
  process.stderr.write(`Unknown benchmark "${name}".\n${USAGE}`);
  process.exitCode = 2;
} else {
  try {
    const file = await runBenchmark(BENCHMARKS[name as keyof typeof BENCHMARKS], args);
    process.stdout.write(`${readFileSync(file, 'utf8')}\n${file}\n`);
  } catch (error) {
    if (!EXPECTED_ERRORS.some((kind) => error instanceof kind)) throw error;
    process.stderr.write(`bench: ${(error as Error).message}\n`);
    process.exitCode = 2;
  }
}
