// Runs commands, and the blocks of docs/operations/containers.md, on the machine's Docker engine.
//
// Invariant: the images, containers and volumes have names of their own, so a developer's `moldau` image and
// data are never replaced.
import { spawnSync } from 'node:child_process';
import { INSTALL_TIMEOUT_MS, root } from '../../harness/install-cache.ts';
import { type CommandOptions, runCommand } from '../../harness/run-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { findBlock } from '../procedures/blocks.ts';

export const IMAGE_NAME = 'moldau-suite';
/** Some Testcontainers modules require a version as the tag. */
export const IMAGE = `${IMAGE_NAME}:0.0.0`;
export const WAIT = { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 500 };

export interface CaseContext {
  /** An empty directory that containers can mount. */
  readonly directory: string;
  /** Disposed when the case ends. */
  readonly cleanup: AsyncDisposableStack;
}

/** Keyed by the name of the case. A case can resolve to a summary. */
export type EngineCases = Readonly<Record<string, (context: CaseContext) => Promise<string | void>>>;

/** Resolves to the trimmed output of `docker`. */
export async function docker(...args: readonly string[]): Promise<string> {
  return (await runCommand('docker', args)).trim();
}

export function hasDockerEngine(): boolean {
  return spawnSync('docker', ['info'], { stdio: 'ignore' }).status === 0;
}

/** Runs a script with bash, and resolves to its trimmed output. The first failed command ends it. */
export async function runScript(script: string, options: CommandOptions = {}): Promise<string> {
  const env = { MOLDAU_IMAGE: IMAGE, COMPOSE_PROJECT_NAME: IMAGE_NAME, ...options.env };
  const all = { cwd: root, deadlineMs: INSTALL_TIMEOUT_MS, awaitsData: true, ...options, env };
  return (await runCommand('bash', ['-e', '-o', 'pipefail', '-c', script], all)).trim();
}

/** Returns a block of the page, with the suite's names. The reference starts with the heading's anchor. */
export function readBlock(reference: string): string {
  return findBlock(`containers.md#${reference}`)
    .commands.map(({ text }) => text)
    .join('\n')
    .replaceAll(/ moldau(?= \.$|$)/gm, ` ${IMAGE}`)
    .replaceAll('moldau-data', `${IMAGE_NAME}-data`)
    .replaceAll('--name kafka', `--name ${IMAGE_NAME}`)
    .replaceAll('~/moldau', `'${root}'`);
}
