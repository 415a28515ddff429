// Generates the certificates for a test run: a CA, a valid and an expired broker certificate for `localhost`,
// a client certificate, and a client certificate from an untrusted CA.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCommand } from '../../interop/run-command.ts';
import { needCommand } from '../../interop/missing-tool.ts';

export interface Certificates {
  /** All certificates and keys are in PEM format. */
  readonly ca: string;
  readonly client: { readonly cert: string; readonly key: string };
  readonly stranger: { readonly cert: string; readonly key: string };
  /** The paths of the PEM keystores and the truststore for Kafka. */
  readonly keyStore: string;
  readonly expiredKeyStore: string;
  readonly trustStore: string;
}

/** @throws MissingTool if openssl is missing */
export async function makeCertificates(folder: string): Promise<Certificates> {
  const openssl = needCommand(['openssl'], 'create certificates');
  mkdirSync(folder, { recursive: true });
  const at = (name: string): string => join(folder, name);
  const text = (name: string): string => readFileSync(at(name), 'utf8');
  const run = async (...args: string[]): Promise<void> => {
    await runCommand(openssl, args);
  };
  const authority = (name: string): Promise<void> =>
    run(
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-days',
      '2',
      '-subj',
      `/CN=${name}`,
      '-keyout',
      at(`${name}.key`),
      '-out',
      at(`${name}.pem`),
    );
  const sign = async (name: string, by: string, days = 2): Promise<void> => {
    writeFileSync(at(`${name}.ext`), 'subjectAltName=DNS:localhost\n');
    await run(
      'req',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-subj',
      `/CN=${name}`,
      '-keyout',
      at(`${name}.key`),
      '-out',
      at(`${name}.csr`),
    );
    await run(
      'x509',
      '-req',
      '-days',
      String(days),
      '-in',
      at(`${name}.csr`),
      '-CA',
      at(`${by}.pem`),
      '-CAkey',
      at(`${by}.key`),
      '-CAcreateserial',
      '-extfile',
      at(`${name}.ext`),
      '-out',
      at(`${name}.pem`),
    );
  };
  await Promise.all([authority('ca'), authority('other')]);
  await sign('broker', 'ca');
  await sign('expired', 'ca', -1);
  await sign('client', 'ca');
  await sign('stranger', 'other');
  for (const name of ['broker', 'expired'])
    writeFileSync(at(`${name}-store.pem`), text(`${name}.key`) + text(`${name}.pem`));
  return {
    ca: text('ca.pem'),
    client: { cert: text('client.pem'), key: text('client.key') },
    stranger: { cert: text('stranger.pem'), key: text('stranger.key') },
    keyStore: at('broker-store.pem'),
    expiredKeyStore: at('expired-store.pem'),
    trustStore: at('ca.pem'),
  };
}
