// The object store of a process that was started without a bucket. Such a process writes no object, so a
// request means that it has met a row that a process with a bucket wrote.
import { type ObjectStore, ObjectStoreError } from '@moldau/runtime';

export const MISSING_BUCKET: ObjectStore = {
  name: 'no bucket',
  put: (key) => reject(key),
  get: (key) => reject(key),
  remove: (keys) => reject(keys.join(', ')),
  list: (prefix) => reject(prefix),
  close() {},
};

function reject(key: string): Promise<never> {
  const message =
    `Cannot access ${key}: the cluster stores it in a bucket, but this broker was started without one. ` +
    'Restart the broker with the --bucket option of the other brokers.';
  return Promise.reject(new ObjectStoreError('NON_RETRIABLE', message));
}
