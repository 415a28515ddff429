// The outside world as small interfaces. `@moldau/runtime/node/...` is the real one, `@moldau/runtime/simulated/...` the one for tests.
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
  SecuredPeer,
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
