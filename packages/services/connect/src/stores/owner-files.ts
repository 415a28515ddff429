// Keeps the owner of an archive or an export in numbered files, of which the highest counts.
//
// Invariant: a file is created once and never changed, so only one of two clusters can replace an owner.

import type { TableStore } from '@moldau/archive-format/table-store';
import type { Destination } from '../api/destination-api.ts';
import { rethrowClassified } from './file-store.ts';

const FILE_NAME = /^\d{6}\.json$/;

export function createOwnerFiles(
  findStore: () => TableStore | Promise<TableStore>,
  directory: string,
): Pick<Destination, 'readOwner' | 'replaceOwner'> {
  const readNewest = async (): Promise<{ readonly number: number; readonly text: string | undefined }> => {
    const store = await findStore();
    const name = (await store.list(directory))
      .filter((each) => FILE_NAME.test(each))
      .sort()
      .at(-1);
    if (name === undefined) return { number: 0, text: undefined };
    const content = await store.read(`${directory}/${name}`);
    return { number: Number.parseInt(name, 10), text: content && Buffer.from(content).toString() };
  };
  const replace = async (expected: string | undefined, text: string): Promise<void> => {
    const newest = await readNewest();
    if (newest.text !== expected) return;
    const name = `${String(newest.number + 1).padStart(6, '0')}.json`;
    await (await findStore()).claim(`${directory}/${name}`, Buffer.from(text));
  };
  return {
    readOwner: async () => (await readNewest().catch(rethrowClassified)).text,
    replaceOwner: (expected, text) => replace(expected, text).catch(rethrowClassified),
  };
}
