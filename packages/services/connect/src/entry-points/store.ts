// Lets the CLI read the files of a table without loading the Connect runtime. It is not part of the public
// API.

export { type OpenedStore, openStoreFromUrl } from '../stores/open-store.ts';

export const loadImport = () => import('../archive/import/import-export.ts');
