// Restores the schemas that a failover has lost under their ids, without which replayed records are
// unreadable. Their records cannot simply be appended, because the primary can have reused their versions.
import type { ConnectOptions } from '@moldau/client';
import type { RecordBytes } from '@moldau/client/record-lines';
import { invalidRequest } from '../finding.ts';

/** Opens a RegistryServer on a cluster. The server injects it. */
export type OpenRegistry = (connection: ConnectOptions) => Promise<{
  handle(request: {
    method: string;
    target: string;
    headers: Record<string, string>;
    body: Buffer;
    caller: { user: undefined; clientAddress: string };
  }): Promise<{ readonly status: number; readonly body: Iterable<string> }>;
  close(): Promise<void>;
}>;

type SchemaRecord = Pick<RecordBytes, 'value'>;

/** It can be repeated. @throws MirrorError */
export async function restoreSchemas(
  records: readonly SchemaRecord[],
  connection: ConnectOptions,
  openRegistry: OpenRegistry | undefined,
): Promise<void> {
  if (openRegistry === undefined) throw invalidRequest('This broker cannot restore schemas.');
  const registry = await openRegistry(connection);
  const send = (method: string, target: string, text = '') =>
    registry.handle({
      method,
      target,
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(text),
      caller: { user: undefined, clientAddress: '127.0.0.1' },
    });
  try {
    for (const { subject, ...schema } of records.flatMap((record) => parseRegistration(record) ?? [])) {
      const name = encodeURIComponent(subject);
      const { status, body } = await send('POST', `/subjects/${name}/lost-ids`, JSON.stringify(schema));
      // A running producer or an earlier replay can have restored it.
      if (status !== 200 && (await send('GET', `/schemas/ids/${schema.id}?subject=${name}`)).status !== 200)
        throw invalidRequest(
          `The schema ${schema.id} of ${subject} cannot be restored, so the replay has stopped. If no record ` +
            `needs it, remove its line from the file in divergent/. ${[...body].join('')}`,
        );
    }
  } finally {
    await registry.close();
  }
}

/** Returns undefined unless this record of the schemas topic has a version of a subject. */
export function parseRegistration({ value }: SchemaRecord) {
  try {
    const fields = JSON.parse(Buffer.from(value ?? []).toString()) as Record<string, unknown>;
    const { subject, id, schema, schemaType, references, metadata, ruleSet } = fields;
    if (typeof subject !== 'string' || typeof id !== 'number' || typeof schema !== 'string') return undefined;
    return { subject, id, schema, schemaType, references, metadata, ruleSet };
  } catch {
    return undefined;
  }
}
