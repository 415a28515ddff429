// A data directory of format 1 to format 2. metadata-log.ts converts its metadata.
//
//                           format 1                                  format 2
//   key of the secrets      mirror.key                                secrets.key, with the same content
//   metadata/cluster.json   `folder`, and maybe no `takeover`         `directoryId` and `takeover`
//   logs/*/N.txncrc         can be missing, short, or have zeros      has a checksum for each entry
//
// An entry of N.txnindex has 34 bytes, and its checksum is a big-endian CRC-32C. Segments, the other indexes,
// producer snapshots, the checkpoint and the write-ahead log are the same in both formats.
import { crc32c } from '@moldau/protocol/records';
import { DiskError } from '@moldau/runtime';
import { listNames, readBytes, readObject, type StepContext } from './plan.ts';

const IDENTITY_FILE = 'metadata/cluster.json';
const ENTRY_BYTES = 34;
const CHECKSUM_BYTES = 4;

export async function planFrom1(context: StepContext): Promise<void> {
  const { disk, directory, plan } = context;
  if (await disk.exists(`${directory}/mirror.key`)) plan.renames.push(['mirror.key', 'secrets.key']);
  const { folder, ...identity } = (await readObject(context, IDENTITY_FILE)) ?? {};
  if (folder !== undefined) {
    const converted = { takeover: 0, ...identity, directoryId: folder };
    plan.files.set(IDENTITY_FILE, Buffer.from(JSON.stringify(converted)));
  }
  const partitions = (await listNames(context, 'logs', 'directory')).filter((name) => /-\d+$/.test(name));
  await context.forEach('checking partitions', partitions, (name) =>
    planChecksums(context, `logs/${name}`).catch((error: unknown) => {
      // One partition must not stop the broker, which rebuilds an index without checksums from the log.
      if (!(error instanceof DiskError)) throw error;
      plan.notices.add(`Skipped the transaction indexes of ${name}. ${error.message}`);
    }),
  );
}

async function planChecksums(context: StepContext, partition: string): Promise<void> {
  const { disk, directory, plan } = context;
  for (const name of await listNames(context, partition)) {
    if (!/^\d{20}\.txnindex$/.test(name)) continue;
    const indexPath = `${partition}/${name}`;
    const path = indexPath.replace(/txnindex$/, 'txncrc');
    const count = Math.floor((await disk.fileSize(`${directory}/${indexPath}`)) / ENTRY_BYTES);
    const stored = (await readBytes(context, path)) ?? Buffer.alloc(0);
    // Checksums that exist stay, so that they still expose a corrupt or truncated index.
    const checksums = Buffer.concat([stored], Math.max(stored.length, count * CHECKSUM_BYTES));
    let entries: Buffer | undefined;
    for (let i = 0; i < count; i++) {
      if (checksums.readUInt32BE(i * CHECKSUM_BYTES) !== 0) continue;
      entries ??= (await readBytes(context, indexPath))!;
      checksums.writeUInt32BE(crc32c(entries, i * ENTRY_BYTES, (i + 1) * ENTRY_BYTES), i * CHECKSUM_BYTES);
    }
    if (entries !== undefined) plan.files.set(path, checksums);
  }
}
