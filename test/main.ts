// The command that runs the suites of suites.ts: one by name, a whole tier, or those that a change affects.
import { UsageError } from './harness/flags.ts';
import { useReleaseInCi } from './harness/release-builds.ts';
import { SUITES } from './suites.ts';
import { selectSteps, TIERS } from './tiers/tiers.ts';

const USAGE = `usage: npm run suite -- NAME [FLAG...]
       npm run suite -- --tier ${TIERS.join('|')} [--shard INDEX/COUNT] [--only TEXT] [--again] [--list]
       npm run affected -- [--since REVISION] [--list]
`;

function listSuites(): string {
  const entries = Object.entries(SUITES).map(
    ([name, suite]) =>
      `${name}\n  ${suite.description}\n  needs: ${suite.needs ?? 'only Node.js'}\n` +
      selectSteps({ [name]: suite }, 'wide')
        .map(({ tier, command }) => `  ${`${tier}:`.padEnd(6)} ${command}\n`)
        .join(''),
  );
  return (
    `${USAGE}\n${entries.join('\n')}\n` +
    'Suites start PostgreSQL, S3, OpenSearch and HDFS themselves. See test/services/README.md.\n'
  );
}

/** Returns the exit status. */
async function runMany(args: readonly string[]): Promise<number> {
  const { runAffected, runTier } = await import('./tiers/run-tier.ts');
  try {
    return (await (args[0] === '--affected' ? runAffected(args.slice(1)) : runTier(args))) ? 0 : 1;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`${error.message}\n${USAGE}`);
    return 2;
  }
}

const name = process.argv[2];
if (name === undefined || (name.startsWith('--') && process.argv.includes('--help'))) {
  process.stdout.write(listSuites());
} else if (name.startsWith('--')) {
  process.exitCode = await runMany(process.argv.slice(2));
} else if (Object.hasOwn(SUITES, name)) {
  const program = `${import.meta.dirname}/${SUITES[name]!.program}`;
  process.argv.splice(1, 2, program);
  if (SUITES[name]!.usesRelease) await useReleaseInCi();
  await import(`./${SUITES[name]!.program}`);
  // Node.js 26 can spin forever in Environment::CleanupHandles after a suite has finished. process.exit()
  // skips that teardown. The listener is added once the event loop is empty, so it runs after all others.
  process.once('beforeExit', () => process.once('exit', (code) => process.exit(code)));
} else {
  process.stderr.write(`Unknown suite "${name}". The suites are: ${Object.keys(SUITES).join(', ')}.\n`);
  process.exitCode = 2;
}
