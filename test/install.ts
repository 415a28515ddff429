// `npm run install:tools [-- NAME...]`: runs these rows of installations.ts, or all of them. Prints one line
// with the time of each.
//
// Invariants:
// - A failure stops no other installation.
// - The exit status is 2 for an unknown name, and 1 if an installation has failed.
import { forEachConcurrent } from '@moldau/primitives';
import { INSTALLATIONS } from './installations.ts';

/** An installation mostly waits for the network. */
const CONCURRENCY = 3;

const names = process.argv.slice(2);
const unknown = names.find((name) => !Object.hasOwn(INSTALLATIONS, name));
if (unknown !== undefined) {
  const known = Object.keys(INSTALLATIONS).join(', ');
  process.stderr.write(`Unknown installation "${unknown}". The installations are: ${known}.\n`);
  process.exit(2);
}
// This is the one program that may install in a tier.
delete process.env['MOLDAU_INSTALLED'];

const selected = Object.entries(INSTALLATIONS).filter(([name]) => names.length === 0 || names.includes(name));
await forEachConcurrent(selected, CONCURRENCY, async ([name, install]) => {
  const startMs = performance.now();
  const report = (status: string, detail = ''): void => {
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    process.stdout.write(`${status.padEnd(6)} ${name} (${seconds} s)${detail}\n`);
  };
  try {
    await install();
    report('ok');
  } catch (error) {
    report('FAILED', `: ${(error as Error).message}`);
    process.exitCode = 1;
  }
});
