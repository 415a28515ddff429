// Generates the certificates for a test run: a CA, a valid and an expired broker certificate for `localhost`,
// a client certificate, and a client certificate from an untrusted CA.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCommand } from '../../interop/run-command.ts';
import { requireCommand } from '../../interop/missing-tool.ts';

export interface Certificates {
  /** All certificates and keys are in PEM format. */
  readonly ca: string;
  readonly client: { readonly cert: string; readonly key: string };
  readonly untrusted: { readonly cert: string; readonly key: string };
  /** The paths of the PEM keystores and the truststore for Kafka. */
  readonly keyStore: string;
  readonly expiredKeyStore: string;
  readonly trustStore: string;
}

/** @throws MissingToolError if openssl is missing */
export async function createCertificates(directory: string): Promise<Certificates> {
  const openssl = requireCommand(['openssl'], 'create certificates');
  mkdirSync(directory, { recursive: true });
  const pathTo = (name: string): string => join(directory, name);
  const text = (name: string): string => readFileSync(pathTo(name), 'utf8');
  const run = async (...args: string[]): Promise<void> => {
    await runCommand(openssl, args);
  };
  const createCa = (name: string): Promise<void> =>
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
      pathTo(`${name}.key`),
      '-out',
      pathTo(`${name}.pem`),
    );
  const sign = async (name: string, issuer: string, days = 2): Promise<void> => {
    writeFileSync(pathTo(`${name}.ext`), 'subjectAltName=DNS:localhost\n');
    await run(
      'req',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-subj',
      `/CN=${name}`,
      '-keyout',
      pathTo(`${name}.key`),
      '-out',
      pathTo(`${name}.csr`),
    );
    await run(
      'x509',
      '-req',
      '-days',
      String(days),
      '-in',
      pathTo(`${name}.csr`),
      '-CA',
      pathTo(`${issuer}.pem`),
      '-CAkey',
      pathTo(`${issuer}.key`),
      '-CAcreateserial',
      '-extfile',
      pathTo(`${name}.ext`),
      '-out',
      pathTo(`${name}.pem`),
    );
  };
  await Promise.all([createCa('ca'), createCa('other')]);
  await sign('broker', 'ca');
  await sign('expired', 'ca', -1);
  await sign('client', 'ca');
  await sign('stranger', 'other');
  for (const name of ['broker', 'expired'])
    writeFileSync(pathTo(`${name}-store.pem`), text(`${name}.key`) + text(`${name}.pem`));
  return {
    ca: text('ca.pem'),
    client: { cert: text('client.pem'), key: text('client.key') },
    untrusted: { cert: text('stranger.pem'), key: text('stranger.key') },
    keyStore: pathTo('broker-store.pem'),
    expiredKeyStore: pathTo('expired-store.pem'),
    trustStore: pathTo('ca.pem'),
  };
}
