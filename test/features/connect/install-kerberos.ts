// Compiles the optional package kerberos, with the command that the error for a missing package names.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { KERBEROS_PACKAGE } from '@moldau/connect/test-support/internals';
import { INSTALL_TIMEOUT_MS, installOnce, root } from '../../harness/install-cache.ts';
import { installDebianPackages } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';

/**
 * Returns the directory of the package, where a checkout finds it.
 * @throws MissingToolError
 */
export async function installKerberos(): Promise<string> {
  const prefix = join(root, '.cache', 'kerberos');
  const directory = join(prefix, 'node_modules/kerberos');
  await installOnce('kerberos', directory, [Buffer.from(KERBEROS_PACKAGE)], async () => {
    if (!existsSync('/usr/include/gssapi/gssapi.h')) await installDebianPackages('kerberos', ['libkrb5-dev']);
    await runCommand('npm', ['install', '--ignore-scripts=false', '--prefix', prefix, KERBEROS_PACKAGE], {
      deadlineMs: INSTALL_TIMEOUT_MS,
    });
  });
  return directory;
}
