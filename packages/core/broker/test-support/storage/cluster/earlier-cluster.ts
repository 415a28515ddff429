// Loads a cluster that an earlier release has written. A file of earlier-clusters/ has the output of
// `pg_dump --inserts` and the objects of the bucket, in base64. The broker was killed, so its session
// remains, and the last records are only in the journal.
//
//   8.json.gz    55f13e19d      14.json.gz   51f6fa967      17.json.gz   ab9632bdd
//
//   topic `large`      four records, of which the second and the fourth are in objects
//   topic `untimed`    two records without timestamps
//   topic `payments`   a committed, an aborted and an open transaction. The first record is deleted.
//
// Versions 14 and 17 also have the user `alice`, an ACL, the mirror `old`, and a password config.
import { readFile } from 'node:fs/promises';
import { gunzipSync, gzipSync } from 'node:zlib';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import { Client } from 'pg';

const SERVER = `
  select extract(epoch from pg_postmaster_start_time())::text as instance,
    concat_ws('/', (select system_identifier from pg_control_system()),
      (select oid from pg_database where datname = current_database()), to_regclass('moldau.ownership')::oid) as database`;

/**
 * Replaces the schema `moldau`, and returns the bucket.
 * @param isCopy unless true, the objects under `owner/` name this server, as if the cluster had run on it
 */
export async function loadEarlierCluster(
  url: string,
  version: number,
  isCopy = false,
): Promise<SimulatedObjectStore> {
  const file = await readFile(new URL(`earlier-clusters/${version}.json.gz`, import.meta.url));
  const stored = JSON.parse(gunzipSync(file).toString()) as { sql: string; objects: Record<string, string> };
  const client = new Client(url);
  await client.connect();
  try {
    await client.query(`drop schema if exists moldau cascade; ${stored.sql}`);
    await client.query('update moldau.sessions set lease_end = now()');
    const [server] = (await client.query<object>(SERVER)).rows;
    const objects = new SimulatedObjectStore();
    for (const [key, base64] of Object.entries(stored.objects)) {
      const bytes = Buffer.from(base64, 'base64');
      await objects.put(key, [key.startsWith('owner/') && !isCopy ? withServer(bytes, server!) : bytes]);
    }
    return objects;
  } finally {
    await client.end();
  }
}

function withServer(revision: Buffer, server: object): Buffer {
  const stored = JSON.parse(gunzipSync(revision).toString()) as { server: object };
  return gzipSync(JSON.stringify({ ...stored, server: { ...stored.server, ...server } }));
}
