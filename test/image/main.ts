// Builds the container image from a local base image and runs it. See README.md.
//
//   npm run suite -- image [--short]
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { isSkippable } from '../harness/missing-tool.ts';
import { Services } from '../harness/services.ts';
import { buildUnpackedRelease } from '../harness/unpacked-release.ts';
import { buildImage, configureEngine, installTools } from './engine.ts';

const { short } = parseArgs({ options: { short: { type: 'boolean', default: false } } }).values;

/**
 * Runs a test file in new network, mount and PID namespaces. The containers' ports, bridges and firewall
 * rules therefore never touch the machine, and every process ends with the test.
 */
function runIsolated(file: string): boolean {
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  // The shell stays as PID 1 and reaps orphans.
  const setup =
    'ip link set lo up && mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /dev/shm && "$@"; exit $?';
  const test = [process.execPath, '--test', '--test-reporter=spec', join(import.meta.dirname, file)];
  return (
    spawnSync('unshare', [...namespaces, 'sh', '-c', setup, 'sh', ...test], { stdio: 'inherit' }).status === 0
  );
}

const directory = mkdtempSync(join(tmpdir(), 'moldau-image-'));
try {
  await installTools();
  // The tests have no network, so the object store must be installed first.
  if (!short) await (await Services.start({ store: false, standby: false })).stop();
  const release = await buildUnpackedRelease();
  Object.assign(process.env, configureEngine(directory));
  await buildImage(directory, release);
  const files = short ? ['buildah.integration.ts'] : ['buildah.integration.ts', 'podman.integration.ts'];
  if (files.map(runIsolated).includes(false)) process.exitCode = 1;
} catch (error) {
  if (!isSkippable(error)) throw error;
  process.stdout.write(`Skipped: ${(error as Error).message}\n`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
