import assert from 'node:assert/strict';
import { BlockList } from 'node:net';
import { test } from 'node:test';
import fc from 'fast-check';
import { addressBits, normalizeAddress, rangeBits } from './ip-address.ts';

test('an address is normalized to the spelling of a socket', () => {
  assert.deepEqual(
    ['0:0:0:0:0:0:0:1', '2001:DB8:0::0A', '::ffff:a00:1', 'fe80:0::1%eth0', '10.0.0.1', 'db'].map(
      normalizeAddress,
    ),
    ['::1', '2001:db8::a', '10.0.0.1', 'fe80::1%eth0', '10.0.0.1', 'db'],
  );
});

test('a range contains the same addresses as in the BlockList of Node.js', () => {
  // Few distinct groups make common prefixes and runs of zeros likely.
  const addresses = (groups: string[], length: number, separator: string) =>
    fc
      .array(fc.constantFrom(...groups), { minLength: length, maxLength: length })
      .map((all) => all.join(separator));
  for (const [family, address, max] of [
    ['ipv4', addresses(['0', '129', '255'], 4, '.'), 32],
    ['ipv6', addresses(['0', '0', '0', '8001'], 8, ':'), 128],
  ] as const) {
    fc.assert(
      fc.property(address, fc.nat(max), address, (network, length, client) => {
        const list = new BlockList();
        list.addSubnet(network, length, family);
        const isInRange = addressBits(client)!.startsWith(rangeBits(`${network}/${length}`)!);
        assert.equal(isInRange, list.check(client, family));
      }),
      { numRuns: 500 },
    );
  }
});

test('malformed and IPv4-mapped ranges are invalid', () => {
  for (const range of ['10.0.0.0/33', '::/129', '10.0.0.0/', '10.0/8', 'db/8', '::/1/1', '::ffff:10.0.0.0/8'])
    assert.equal(rangeBits(range), undefined, range);
});

test('every spelling of an IPv6 address can be converted', () => {
  fc.assert(fc.property(fc.ipV6(), (address) => [33, 129].includes(addressBits(`${address}%x`)!.length)));
});
