import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TrustedProxies } from './trusted-proxies.ts';

test('finds the last address that is not a trusted proxy', () => {
  const proxies = new TrustedProxies(['private', '198.51.100.0/24']);
  const clients = {
    '1.1.1.1, 203.0.113.7, 198.51.100.9, 10.0.0.2': '203.0.113.7',
    '10.0.0.1, 10.0.0.2': '10.0.0.1',
    '203.0.113.7:443': '203.0.113.7',
    '[2001:db8::1]:443, fd00::1': '2001:db8::1',
    '::ffff:203.0.113.7': '203.0.113.7',
    'fe80::1%any-text': 'fe80::1',
    '1.1.1.1, unknown': undefined,
    '': undefined,
  };
  for (const [header, client] of Object.entries(clients))
    assert.equal(proxies.findClient(header), client, header);
});

test('rejects an entry that is not an address or a range', () => {
  for (const entry of ['', '*', 'proxy.example', '10.0.0.0/', '10.0.0.0/33', '::/129'])
    assert.throws(() => new TrustedProxies([entry]), /trusted proxy .* is invalid/);
});
