// Writes ready-to-use client configs for a secured broker. Files that contain the password are readable only
// by their owner.
import type { Profile, ProfileFile } from '../profile/profile.ts';
import { readProfiles, writeProfiles } from '../profile/profile-store.ts';
import type { SecurityDirectory } from './security-folder.ts';
import { ADMIN } from './security-folder.ts';

const MECHANISM = 'SCRAM-SHA-512';

export function writeClientConfigs(directory: SecurityDirectory, broker: string): void {
  const { password } = directory;
  const ca = directory.file('ca.pem');
  writeProfile(directory.file('profiles.json'), {
    brokers: [broker],
    tls: { ca },
    sasl: { mechanism: MECHANISM, user: ADMIN, passwordFile: directory.file('admin.password') },
  });
  directory.write(
    'java.properties',
    [
      `bootstrap.servers=${broker}`,
      'security.protocol=SASL_SSL',
      'ssl.truststore.type=PEM',
      `ssl.truststore.location=${ca.replaceAll('\\', '\\\\')}`,
      `sasl.mechanism=${MECHANISM}`,
      `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${ADMIN}" password="${password}";`,
      '',
    ].join('\n'),
  );
  directory.write(
    'librdkafka.conf',
    [
      `bootstrap.servers=${broker}`,
      'security.protocol=SASL_SSL',
      `ssl.ca.location=${ca}`,
      `sasl.mechanism=${MECHANISM}`,
      `sasl.username=${ADMIN}`,
      `sasl.password=${password}`,
      '',
    ].join('\n'),
  );
  directory.write(
    'client.mjs',
    [
      "// import { connect } from '@moldau/client'; import { options } from './client.mjs'; const kafka = connect(options);",
      "import { readFileSync } from 'node:fs';",
      '',
      "const here = (name) => readFileSync(new URL(name, import.meta.url), 'utf8').trim();",
      '',
      'export const options = {',
      `  brokers: ${JSON.stringify([broker])},`,
      "  tls: { ca: here('ca.pem') },",
      `  sasl: { mechanism: '${MECHANISM}', username: '${ADMIN}', password: here('admin.password') },`,
      '};',
      '',
    ].join('\n'),
  );
}

/** Preserves other profiles, because a user may point MOLDAU_CONFIG at this file and add more. */
function writeProfile(path: string, admin: Profile): void {
  let existing: ProfileFile = { profiles: {} };
  try {
    existing = readProfiles(path);
  } catch {
    // An invalid profiles file must not prevent the broker from starting.
  }
  writeProfiles({ use: existing.use ?? ADMIN, profiles: { ...existing.profiles, [ADMIN]: admin } }, path);
}

/**
 * Returns the instructions printed once, when the CA is created. They contain no password, because terminal
 * output is often kept.
 */
export function formatConnectInstructions(directory: SecurityDirectory, broker: string): string {
  return `
${broker} requires TLS and SASL authentication, and denies everything that no ACL allows.
The user "${ADMIN}" is a super user. Client configs for it are in ${directory.path}:

  moldau            export MOLDAU_CONFIG='${directory.file('profiles.json')}'
                    moldau topics list
  Kafka's scripts   kafka-topics.sh --bootstrap-server ${broker} --command-config '${directory.file('java.properties')}' --list
  kcat, librdkafka  kcat -F '${directory.file('librdkafka.conf')}' -L
  @moldau/client    import { options } from '${directory.file('client.mjs')}'; connect(options)

To create a user and ACLs for an application:

  moldau users set billing --generate
  moldau acls add billing may read,write topic 'invoices*'
  moldau acls add billing may read group billing

Other machines need only ca.pem from that directory. See docs/operations/security.md. This message is shown once.
`;
}
