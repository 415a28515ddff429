import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePostgresUrl } from './postgres-url.ts';
import { findTlsAdvice, loadServers } from './servers.ts';

/** Returns what each route of each server checks. It connects to nothing. */
async function describeRoutes(url: string): Promise<string> {
  const servers = await loadServers(parsePostgresUrl(url), {}, () => Promise.resolve(Buffer.from('a CA')));
  const describe = ({ ssl }: (typeof servers)[number]['routes'][number]): string => {
    if (typeof ssl !== 'object') return 'plain';
    if (ssl.rejectUnauthorized !== true) return 'unchecked';
    return ssl.checkServerIdentity === undefined ? 'verified' : 'ca';
  };
  return servers.map(({ routes }) => routes.map(describe).join('|')).join(' ');
}

test('verifies each server other than loopback, if the URL has no sslmode', async () => {
  for (const scheme of ['postgres', 'jdbc:postgresql']) {
    for (const host of ['db', '10.0.0.1', '[fd00::1]', '127.0.0.1.example', 'localhost.example', '0.0.0.0'])
      assert.equal(await describeRoutes(`${scheme}://${host}/shop`), 'verified', host);
    for (const host of [
      '',
      'localhost',
      'LOCALHOST',
      '127.0.0.1',
      '127.8.0.2',
      '[::1]',
      '[::ffff:127.0.0.1]',
    ])
      assert.equal(await describeRoutes(`${scheme}://${host}/shop`), 'unchecked|plain', host);
  }
  assert.equal(await describeRoutes('postgres://localhost,db,%2Frun/shop'), 'unchecked|plain verified plain');
  assert.equal(await describeRoutes('postgres://localhost/shop?host=db'), 'verified');
});

test('applies the TLS parameters of the URL to every server', async () => {
  for (const [query, expected] of Object.entries({
    'sslmode=disable': 'plain plain',
    'ssl=false': 'plain plain',
    'sslmode=no-verify': 'unchecked unchecked',
    'sslmode=no-verify&sslrootcert=ca.pem': 'ca ca',
    'sslmode=prefer': 'verified verified',
    'sslrootcert=ca.pem': 'verified verified',
    'channel_binding=prefer': 'unchecked|plain verified',
    'channel_binding=require': 'unchecked verified',
  }))
    assert.equal(await describeRoutes(`postgres://localhost,db/shop?${query}`), expected, query);
});

test('names the remedy for each kind of TLS failure', () => {
  assert.match(findTlsAdvice(new Error('The server does not support SSL connections'))!, /sslmode=disable/);
  for (const [code, remedy] of Object.entries({
    DEPTH_ZERO_SELF_SIGNED_CERT: /sslrootcert=ca.pem/,
    SELF_SIGNED_CERT_IN_CHAIN: /sslrootcert=ca.pem/,
    UNABLE_TO_VERIFY_LEAF_SIGNATURE: /sslrootcert=ca.pem/,
    UNABLE_TO_GET_ISSUER_CERT_LOCALLY: /sslrootcert=ca.pem/,
    ERR_TLS_CERT_ALTNAME_INVALID: /^Use a host name.*sslrootcert.*sslmode=no-verify/,
    CERT_HAS_EXPIRED: /^Renew/,
  }))
    assert.match(findTlsAdvice({ code })!, remedy);
  assert.equal(findTlsAdvice({ code: 'ECONNREFUSED' }), undefined);
});
