// The Node.js implementations that use files. They are separate from `/node`, which every client loads.

export { NodeDisk } from './node-disk.ts';
export { openFileLimit } from './open-file-limit.ts';
export { readUrl } from './read-url.ts';
