// The stored state of a node with --secure: its CA, its certificate, the admin's password and the token key.
//
// Invariant: no client checks the dates of a certificate, because the stored CA expires after ten years.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { connect } from '@moldau/client';
import type { FixtureBroker } from './fixture-broker.ts';

/** What the node's clients have. It is apart from the security directory, whose layout may change. */
interface ClientCredentials {
  readonly ca: string;
  readonly admin: { readonly username: string; readonly password: string };
  readonly token: { readonly username: string; readonly password: string };
}

const CREDENTIALS_FILE = 'secure-credentials.json';
const TLS = { rejectUnauthorized: false };
const SCRAM = { mechanism: 'SCRAM-SHA-512' } as const;
/** The stored certificate lacks this address, so the node must sign a new one with the stored CA key. */
const NEW_HOST = '127.0.0.98';

export async function writeSecureNode(broker: FixtureBroker): Promise<void> {
  await using node = await broker.startExternalNode('secure', ['--secure']);
  const read = (name: string) => readFileSync(securityPath(broker, name), 'utf8').trim();
  const admin = { username: 'admin', password: read('admin.password') };
  await using kafka = connect({ brokers: [node.bootstrap], tls: TLS, sasl: { ...SCRAM, ...admin } });
  const { tokenId, hmac } = await kafka.admin.tokens.create();
  const token = { username: tokenId, password: Buffer.from(hmac).toString('base64') };
  const credentials: ClientCredentials = { ca: read('ca.pem'), admin, token };
  writeFileSync(join(broker.files, CREDENTIALS_FILE), JSON.stringify(credentials));
  // These files have this machine's paths. Each start writes them again.
  for (const name of ['java.properties', 'librdkafka.conf', 'profiles.json'])
    rmSync(securityPath(broker, name));
}

export async function checkSecureNode(broker: FixtureBroker): Promise<void> {
  const stored = readFileSync(join(broker.files, CREDENTIALS_FILE), 'utf8');
  const { ca, admin, token } = JSON.parse(stored) as ClientCredentials;
  await using node = await broker.startExternalNode('secure', ['--secure', `--listen=${NEW_HOST}:0`]);
  const socket = connectTls({ host: NEW_HOST, port: node.port, ...TLS });
  await once(socket, 'secureConnect');
  const certificate = socket.getPeerX509Certificate()!;
  socket.destroy();
  const issuer = new X509Certificate(ca);
  assert(certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey), 'The node has another CA.');
  assert.equal(certificate.checkIP(NEW_HOST), NEW_HOST);
  // Only the stored certificate has the host name from write-fixture.ts.
  assert.equal(certificate.checkHost('broker', { subject: 'never' }), 'broker');

  for (const login of [admin, { ...token, delegationToken: true }]) {
    await using kafka = connect({ brokers: [node.bootstrap], tls: TLS, sasl: { ...SCRAM, ...login } });
    // Without ACLs, only a super user may list them.
    assert.deepEqual(await kafka.admin.acls.list({}), []);
  }
  const clientConfig = readFileSync(securityPath(broker, 'librdkafka.conf'), 'utf8');
  assert(
    clientConfig.includes(`sasl.password=${admin.password}\n`),
    'The client config has another password.',
  );
}

function securityPath({ external }: FixtureBroker, name: string): string {
  return join(external, 'secure', 'security', name);
}
