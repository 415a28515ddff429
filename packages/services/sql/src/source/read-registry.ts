// Reads a schema for a query's process, which names it by its path in the registry's REST API.
//
// Invariant: the path is untrusted. It only selects a reading method of the client, and is never forwarded.

import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import { unescape } from 'node:querystring';
import { QueryError } from '../query-error.ts';

const SCHEMA_PATH = /^\/schemas\/(?:ids\/(-?\d{1,10})|guids\/([\w-]+))$/;
const VERSIONS_PATH = /^\/subjects\/([^/]+)\/versions(?:\/(\d{1,10}|latest))?$/;

/** Returns the resource as JSON, or undefined if it does not exist. */
export async function readRegistry(
  registry: RegistryClient | undefined,
  path: string,
): Promise<string | undefined> {
  const read = parsePath(path);
  try {
    return registry && JSON.stringify(await read(registry));
  } catch (error) {
    if (error instanceof RegistryError && error.code === 'NOT_FOUND') return undefined;
    throw error;
  }
}

function parsePath(path: string): (registry: RegistryClient) => Promise<object> {
  const [pathname = '', search] = path.split('?');
  const query = new URLSearchParams(search);
  const format = query.get('format') ?? undefined;
  const deleted = query.get('deleted') === 'true';

  const [, id, guid] = SCHEMA_PATH.exec(pathname) ?? [];
  if (id !== undefined || guid !== undefined)
    return (registry) =>
      registry.getSchema(guid ?? Number(id), { format, subject: query.get('subject') ?? undefined });

  const [, segment, version] = VERSIONS_PATH.exec(pathname) ?? [];
  if (segment === undefined)
    throw new QueryError('ACCESS_DENIED', `A query may read only schemas from the registry, not ${path}.`);
  const subject = unescape(segment);
  if (version === undefined) return (registry) => registry.listVersions(subject, { deleted });
  return (registry) =>
    registry.getVersion(subject, version === 'latest' ? version : Number(version), { format, deleted });
}
