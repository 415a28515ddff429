// Interfaces to the environment: clock, randomness, disk, network and object storage. The real
// implementations are in `@moldau/runtime/node` and the simulated ones in `@moldau/runtime/simulated`.
export { expiryNow, type Clock, type Timer } from './clock.ts';
export type { Random } from './random.ts';
export { type Disk, DiskError, type DiskFile, type DiskLock, type FileIdentity } from './disk.ts';
export type {
  Address,
  Connection,
  ConnectionHandler,
  Dialer,
  Listener,
  ListenerTls,
  TlsPeer,
  Network,
} from './network.ts';
export { formatAddress, splitCertificates } from './network.ts';
export {
  type ObjectRange,
  type ObjectStore,
  MissingBucketError,
  ObjectStoreError,
  type PutOptions,
  type RequestOptions,
  type StoredObject,
} from './object-store.ts';
export { probeObjectStore } from './object-store-probe.ts';
export {
  makeDurableDirectory,
  readFileIfExists,
  replaceFileAtomically,
  syncDirectoryIfPossible,
  writeFileUnsynced,
} from './small-files.ts';
