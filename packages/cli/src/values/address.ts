import type { Address } from '@moldau/runtime';
import { InvalidArgumentError } from 'commander';

/** Parses `host:port` or `[::1]:port`. @throws InvalidArgumentError */
export function parseAddress(text: string): Address {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d+)$/.exec(text);
  const port = Number(match?.[3]);
  const host = match?.[1] ?? match?.[2];
  if (host === undefined || !Number.isInteger(port) || port > 65_535) {
    throw new InvalidArgumentError('Expected host:port, such as 127.0.0.1:9092 or [::1]:9092.');
  }
  return { host, port };
}
