// The object store of a broker in read-only mode. No write request leaves the process, whatever the log does.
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
