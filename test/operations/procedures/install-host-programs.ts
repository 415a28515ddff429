// Installs the programs that the hosts need. A host sees this machine's files, and can download nothing.
import { existsSync } from 'node:fs';
import { installDebianCommands, MissingToolError } from '../../harness/missing-tool.ts';

/** Maps each command to its Debian package. */
const DEBIAN_PACKAGES = {
  curl: 'curl',
  ip: 'iproute2',
  jq: 'jq',
  kcat: 'kcat',
  openssl: 'openssl',
  sudo: 'sudo',
  systemctl: 'systemd',
};

/** @throws MissingToolError if this machine cannot run the hosts */
export async function installHostPrograms(): Promise<void> {
  if (process.getuid?.() !== 0 || !existsSync('/etc/debian_version'))
    throw new MissingToolError('the procedures suite requires root on Debian or a derivative');
  await installDebianCommands('host-programs', DEBIAN_PACKAGES);
}
