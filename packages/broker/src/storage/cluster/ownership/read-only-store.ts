// Wraps an object store for read-only mode and rejects every write.
import { ObjectStoreError, type ObjectStore } from '@moldau/runtime';

export function readOnlyStore(objects: ObjectStore): ObjectStore {
  const reject = (): Promise<never> =>
    Promise.reject(
      new ObjectStoreError('REFUSED', `Cannot change ${objects.name}: the broker runs with --read-only.`),
    );
  return {
    name: objects.name,
    get: (key, range) => objects.get(key, range),
    list: (prefix, after) => objects.list(prefix, after),
    put: reject,
    remove: reject,
    close: () => objects.close(),
  };
}
