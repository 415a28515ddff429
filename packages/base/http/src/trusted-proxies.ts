// Finds the address of a client behind reverse proxies.
//
// Each proxy appends the address of its own peer to X-Forwarded-For. The client can write anything before
// that, so the header is read from its end, for as long as the writer of the entry is trusted:
//
//     X-Forwarded-For: 1.1.1.1, 203.0.113.7, 10.0.0.2        peer: 10.0.0.3
//                      forged   the client   trusted               trusted

import { BlockList, isIP } from 'node:net';

const PRIVATE_NETWORKS = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '100.64.0.0/10',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '::1',
  'fc00::/7',
];
const MAX_HOPS = 8;

export class TrustedProxies {
  readonly #networks = new BlockList();

  /**
   * @param entries addresses, CIDR ranges, or `private` for loopback and all private networks
   * @throws RangeError if an entry is invalid
   */
  constructor(entries: readonly string[]) {
    for (const entry of entries.flatMap((each) => (each === 'private' ? PRIVATE_NETWORKS : each))) {
      const [, address = '', prefix] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? [];
      const maxBits = isIP(address) === 6 ? 128 : 32;
      const bits = Number(prefix ?? maxBits);
      if (isIP(address) === 0 || bits > maxBits)
        throw new RangeError(
          `The trusted proxy "${entry}" is invalid. Use an IP address, a range such as 10.0.0.0/8, or "private".`,
        );
      this.#networks.addSubnet(address, bits, familyOf(address));
    }
  }

  has(address: string): boolean {
    return this.#networks.check(address, familyOf(address));
  }

  /** Returns the client in the X-Forwarded-For header of a trusted peer, or undefined if it names none. */
  findClient(forwardedFor: string): string | undefined {
    let client: string | undefined;
    for (const entry of forwardedFor.split(',').slice(-MAX_HOPS).reverse()) {
      if (client !== undefined && !this.has(client)) break;
      const address = parseAddress(entry);
      if (address === undefined) break;
      client = address;
    }
    return client;
  }
}

/**
 * Returns an IP address without its port, its zone and the prefix that maps IPv4 to IPv6. Returns undefined
 * for other text.
 */
export function parseAddress(text: string): string | undefined {
  const address = text
    .trim()
    .replace(/^(?:\[(.*)\](?::\d+)?|([\d.]+):\d+)$/, '$1$2')
    .replaceAll(/^::ffff:(?=\d+\.)|%.*/gi, '');
  return isIP(address) === 0 ? undefined : address;
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return address.includes(':') ? 'ipv6' : 'ipv4';
}
