// Records which admin methods were called, so that a test can check that all are covered.
import type { Admin } from '@moldau/client/admin/admin.ts';

export class MethodCoverage {
  readonly #names = new Set<string>();

  /** Wraps the admin client and records each method access as `group.method`. */
  track(admin: Admin): Admin {
    const tracked = Object.entries(admin).map(([group, methods]: [string, object]) => [
      group,
      new Proxy(methods, {
        get: (target, method, receiver): unknown => {
          const found: unknown = Reflect.get(target, method, receiver);
          if (typeof method === 'string' && typeof found === 'function') this.#names.add(`${group}.${method}`);
          return found;
        },
      }),
    ]);
    return Object.fromEntries(tracked) as Admin;
  }

  /** Returns the methods that were never called. */
  missing(admin: Admin): string[] {
    const all = Object.entries(admin).flatMap(([group, methods]: [string, object]) =>
      Object.keys(methods).map((method) => `${group}.${method}`),
    );
    return all.filter((name) => !this.#names.has(name));
  }
}
