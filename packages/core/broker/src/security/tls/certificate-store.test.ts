// Real TLS handshakes against stores as Kafka users have them (the case t01). Unlike Kafka, we do not load
// legacy PKCS12 keystores.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { connect, type ConnectionOptions } from 'node:tls';
import { NodeNetwork } from '@moldau/runtime/node';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { loadCertificates } from './certificate-store.ts';

const hasOpenssl3 = /^OpenSSL [3-9]/.test(
  spawnSync('openssl', ['version'], { encoding: 'utf8' }).stdout ?? '',
);

describe('keystores and truststores', { skip: !hasOpenssl3 && 'needs OpenSSL 3' }, () => {
  let directory = '';
  const path = (name: string): string => join(directory, name);
  const text = (...names: string[]): string => names.map((name) => readFileSync(path(name), 'utf8')).join('');
  const openssl = (args: string): void =>
    void execFileSync('openssl', args.split(' '), { cwd: directory, stdio: 'ignore' });
  /** A .properties value with one continuation per PEM line. */
  const continued = (...names: string[]): string =>
    text(...names)
      .trim()
      .replaceAll('\n', ' \\\n  ');

  // root -> issuing -> server, client, sibling;  root -> other -> stranger
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'moldau stores-'));
    const request = (name: string): string =>
      `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=${name} -keyout ${name}.key -out ${name}.pem`;
    const issue = (name: string, by: string, isCa = false): void =>
      openssl(`${request(name)} -CA ${by}.pem -CAkey ${by}.key -addext basicConstraints=critical,CA:${isCa}`);
    openssl(request('root'));
    for (const name of ['issuing', 'other']) issue(name, 'root', true);
    for (const name of ['server', 'client', 'sibling']) issue(name, 'issuing');
    issue('stranger', 'other');
    writeFileSync(path('keystore.pem'), text('server.key', 'server.pem', 'issuing.pem'));
    writeFileSync(path('chain.pem'), text('issuing.pem', 'root.pem'));
    const pkcs12 = 'pkcs12 -export -in server.pem -inkey server.key -certfile chain.pem -passout pass:secret';
    openssl(`${pkcs12} -out keystore.p12`);
    openssl(`${pkcs12} -legacy -out legacy.p12`);
  });
  after(() => rmSync(directory, { recursive: true }));

  function load(...lines: string[]) {
    const keystore = [`ssl.keystore.location=${path('keystore.pem')}`];
    const isInline = lines.some((line) => line.startsWith('ssl.keystore.key='));
    const { config, errors } = parseBrokerConfig(
      ['listeners=SSL://:1', ...(isInline ? [] : keystore), ...lines].join('\n'),
      [],
    );
    assert.deepEqual(errors, []);
    const tls = config.listeners[0]!.tls!;
    const read = (location: string | undefined) =>
      location === undefined ? undefined : readFileSync(location);
    return loadCertificates(tls, { keys: read(tls.keys.location), trusted: read(tls.trusted.location) });
  }

  /** Returns the negotiated cipher suite, or undefined if the listener rejects the client. */
  async function handshake(
    lines: string[],
    client?: string,
    options: ConnectionOptions = {},
  ): Promise<string | undefined> {
    const { context } = await load(...lines);
    const listener = await new NodeNetwork().listen(
      { host: '127.0.0.1', port: 0 },
      (connection) => ({
        data: () => connection.write([Buffer.from('ok')]),
        drain: () => {},
        closed: () => {},
      }),
      { context: () => context, clientAuth: client === undefined ? 'none' : 'required' },
    );
    const issuer = client === 'stranger' ? 'other.pem' : 'issuing.pem';
    const identity =
      client === undefined ? {} : { key: text(`${client}.key`), cert: text(`${client}.pem`, issuer) };
    // The client trusts only the root, so the listener must send its whole chain.
    const trust = { ca: text('root.pem'), checkServerIdentity: () => undefined };
    const socket = connect({ ...listener.address, ...trust, ...identity, ...options }, () =>
      socket.write('hello'),
    );
    try {
      return await new Promise((resolve) => {
        socket.on('data', () => resolve(socket.getCipher().standardName));
        socket.on('error', () => {}).on('close', () => resolve(undefined));
      });
    } finally {
      socket.destroy();
      await listener.close();
    }
  }

  async function trustedClients(...lines: string[]): Promise<string[]> {
    const trusted: string[] = [];
    for (const client of ['client', 'sibling', 'stranger'])
      if (await handshake(lines, client)) trusted.push(client);
    return trusted;
  }

  const truststore = (name: string): string => `ssl.truststore.location=${path(name)}`;
  const pkcs12 = (name: string): string[] => [
    `ssl.keystore.location=${path(name)}`,
    'ssl.keystore.password=secret',
  ];

  it('trusts exactly the clients below a root, an intermediate or a leaf certificate', async () => {
    assert.deepEqual(await trustedClients(truststore('root.pem')), ['client', 'sibling', 'stranger']);
    assert.deepEqual(await trustedClients(truststore('issuing.pem')), ['client', 'sibling']);
    assert.deepEqual(await trustedClients(truststore('client.pem')), ['client']);
  });

  it('does not trust the CA certificates in a PKCS12 keystore', async () => {
    assert.deepEqual(await trustedClients(...pkcs12('keystore.p12'), truststore('other.pem')), ['stranger']);
    assert.deepEqual(await trustedClients(truststore('keystore.p12'), 'ssl.truststore.password=secret'), []);
  });

  it('reads inline PEM whose lines are joined by continuations', async () => {
    const trusted = await trustedClients(
      `ssl.keystore.key=${continued('server.key')}`,
      `ssl.keystore.certificate.chain=${continued('server.pem', 'issuing.pem')}`,
      `ssl.truststore.certificates=${continued('client.pem', 'other.pem')}`,
    );
    assert.deepEqual(trusted, ['client', 'stranger']);
  });

  it("rejects an empty truststore instead of using the system's CAs", async () => {
    await assert.rejects(load('ssl.truststore.certificates='), /contains no trusted certificate/);
  });

  it('ignores obsolete protocol versions in the list', async () => {
    const lines = ['ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1'];
    assert.match((await handshake(lines)) ?? '', /_WITH_/, 'a TLS 1.2 suite');
    const obsolete = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;
    assert.equal(await handshake(lines, undefined, obsolete), undefined);
  });

  it('rejects TLS 1.2 if only TLS 1.3 is enabled', async () => {
    const lines = ['ssl.enabled.protocols=TLSv1.3'];
    assert.ok(await handshake(lines));
    assert.equal(await handshake(lines, undefined, { maxVersion: 'TLSv1.2' }), undefined);
  });

  it('offers only the listed cipher suites, given by their Java names', async () => {
    for (const suite of ['AES_256_GCM_SHA384', 'CHACHA20_POLY1305_SHA256', 'AES_128_CBC_SHA256']) {
      const lines = [`ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_${suite}`];
      assert.equal(
        await handshake(lines, undefined, { ciphers: 'TLS_AES_128_GCM_SHA256:HIGH' }),
        `TLS_ECDHE_ECDSA_WITH_${suite}`,
      );
    }
  });

  it('gives a working conversion command for a legacy PKCS12 keystore', async () => {
    const message = await load(...pkcs12('legacy.p12')).then(
      () => '',
      (error: Error) => error.message,
    );
    const command = /"(openssl .*) -out keystore\.pem"/.exec(message)?.[1];
    assert.ok(command !== undefined, message);
    const script = `${command} -out converted.pem -passin pass:secret -passout pass:changed`;
    execFileSync('sh', ['-c', script], { cwd: directory, stdio: 'ignore' });
    assert.ok(
      await handshake([`ssl.keystore.location=${path('converted.pem')}`, 'ssl.key.password=changed']),
    );
  });
});
