// Lists the hosts in a connector's config for a plan. A file from a pull request can send a secret anywhere.
//
// Invariants:
// - A value is parsed both whole and as a list, so a separator in a URL cannot hide its host.
// - A host that the file spells out is never masked, whatever its placeholders resolve to.
// - Of a placeholder's value, only the host of a whole URL is shown.

import { SECRET_MASK } from '@moldau/primitives/config';
import type { ProjectConnector } from '../file/project.ts';

/** The configs whose values are no URLs. */
const HOST_CONFIG = /(?:^|\.)(?:host|hostname|bootstrap\.servers|bucket\.name)$/;
/** Such a URL can have several servers, and for PostgreSQL a parameter that replaces them. */
const SERVER_LIST_URL = /^\s*(?:(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?|s?webhdfs):(?:\/\/([^/?]*))?[^?]*(.*)/is;

/** Returns one line for the plan, or none if the connector names no host. */
export function describeHosts({ config, written, secrets }: ProjectConnector): string[] {
  const hosts = Object.entries(config).flatMap(([key, value]) =>
    (HOST_CONFIG.test(key) ? [value] : findHosts(value)).map((host) =>
      mask(host, written[key]!, secrets.get(key) ?? []),
    ),
  );
  return hosts.length === 0 ? [] : [`hosts: ${[...new Set(hosts)].join(', ')}`];
}

function findHosts(value: string): string[] {
  const [, authority = '', query] = SERVER_LIST_URL.exec(value) ?? [];
  if (query !== undefined) {
    const servers = authority.slice(authority.lastIndexOf('@') + 1).split(',');
    return [...servers, ...new URLSearchParams(query).getAll('host')].filter(Boolean);
  }
  const hosts = [value, ...value.split(','), ...value.split(/[\s,]+/)].flatMap(
    (text) => URL.parse(text)?.host || [],
  );
  // As one URL, the list "http://a,http://b" has the host "a,http".
  return hosts.filter((host) => !/,\w+$/.test(host));
}

function mask(host: string, written: string, secrets: readonly string[]): string {
  const values = secrets.filter(Boolean);
  // The file can also spell a host in an encoding. A digit is valid wherever a URL has a placeholder.
  const spelled = [written, ...findHosts(written.replaceAll(/\$\{[^}]*\}/g, '1'))].join('\n').toLowerCase();
  const isWritten = (text: string): boolean => spelled.includes(text.toLowerCase());
  if (values.length === 0 || isWritten(host) || values.flatMap(findHosts).includes(host)) return host;
  const masked = values.reduce(
    (text, value) => text.replaceAll(value.toLowerCase(), SECRET_MASK),
    host.toLowerCase(),
  );
  return masked.split(SECRET_MASK).every(isWritten) ? masked : SECRET_MASK;
}
