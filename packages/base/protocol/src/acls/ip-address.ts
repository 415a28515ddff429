// Compares IP addresses and CIDR ranges by value. One IPv6 address has several spellings: Kafka writes
// `0:0:0:0:0:0:0:1` where a Node.js socket reports `::1`.
//
// Invariants:
// - An IPv4-mapped IPv6 address equals its IPv4 address.
// - An IPv6 range contains no IPv4 address, and an IPv4 range contains no IPv6 address.

const OCTET = String.raw`(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)`;
const IPV4 = new RegExp(String.raw`^${OCTET}(?:\.${OCTET}){3}$`);

/** Returns the address as a socket reports it. Text that is not an IP address is returned unchanged. */
export function normalizeAddress(address: string): string {
  const [bare = '', ...zone] = address.split('%');
  const shortest = shortenIpv6(bare);
  if (shortest === undefined) return address;
  const mapped = /^::ffff:(\w+):(\w+)$/.exec(shortest)?.slice(1);
  if (mapped === undefined) return [shortest, ...zone].join('%');
  return mapped
    .map((group) => Number.parseInt(group, 16))
    .flatMap((group) => [group >> 8, group & 0xff])
    .join('.');
}

/**
 * Returns the address as its IP version followed by its binary digits, or undefined if the text is not an IP
 * address. The zone of a link-local address is ignored.
 */
export function addressBits(text: string): string | undefined {
  const [address = ''] = normalizeAddress(text).split('%');
  if (IPV4.test(address)) return `4${toBinary(address.split('.'), 10, 8)}`;
  if (shortenIpv6(address) === undefined) return undefined;
  const [head = '', tail = ''] = address
    .split('::')
    .map((part) => toBinary(part === '' ? [] : part.split(':'), 16, 16));
  return `6${head.padEnd(128 - tail.length, '0')}${tail}`;
}

/**
 * Returns the prefix that `addressBits` has for exactly the addresses of a range such as `10.0.0.0/8`, or
 * undefined if the text is not a valid range. As in Kafka, an IPv4-mapped range is invalid.
 */
export function rangeBits(range: string): string | undefined {
  const [, address = '', length = ''] = /^([^/%]+)\/(\d{1,3})$/.exec(range) ?? [];
  const bits = addressBits(address);
  if (bits === undefined || bits.startsWith('6') !== address.includes(':')) return undefined;
  return Number(length) < bits.length ? bits.slice(0, 1 + Number(length)) : undefined;
}

/** Returns the shortest hexadecimal spelling, or undefined if the text is not an IPv6 address. */
function shortenIpv6(text: string): string | undefined {
  if (!text.includes(':') || /[^\da-f:.]/i.test(text)) return undefined;
  return URL.parse(`http://[${text}]`)?.hostname.slice(1, -1);
}

function toBinary(groups: readonly string[], radix: number, width: number): string {
  return groups.map((group) => Number.parseInt(group, radix).toString(2).padStart(width, '0')).join('');
}
