// Interfaces to the environment: clock, randomness, disk, network and object storage. The real
// implementations are in `@moldau/runtime/node/` and the simulated ones in `@moldau/runtime/simulated/`.
export { expiryNow, type Clock, type Timer } from './clock.ts';
export type { Random } from './random.ts';
export { DiskError } from './disk.ts';
export type { Disk, DiskEntry, DiskErrorCode, DiskFile, DiskLock, OpenOptions } from './disk.ts';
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
export { assertObjectKey, ObjectStoreError } from './object-store.ts';
export type {
  ObjectRange,
  ObjectStore,
  ObjectStoreErrorCode,
  PutOptions,
  StoredObject,
} from './object-store.ts';
