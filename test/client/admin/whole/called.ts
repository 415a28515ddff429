// Records which admin methods were called, so that a test can check that all are covered.
import type { Admin } from '@moldau/client/admin/admin.ts';

export class Called {
  readonly #names = new Set<string>();

  /** Wraps the admin client and records each method access as `group.method`. */
  watch(admin: Admin): Admin {
    const watched = Object.entries(admin).map(([part, methods]: [string, object]) => [
      part,
      new Proxy(methods, {
        get: (target, method, receiver): unknown => {
          const found: unknown = Reflect.get(target, method, receiver);
          if (typeof method === 'string' && typeof found === 'function') this.#names.add(`${part}.${method}`);
          return found;
        },
      }),
    ]);
    return Object.fromEntries(watched) as Admin;
  }

  /** Returns the methods that were never called. */
  missing(admin: Admin): string[] {
    const all = Object.entries(admin).flatMap(([part, methods]: [string, object]) =>
      Object.keys(methods).map((method) => `${part}.${method}`),
    );
    return all.filter((name) => !this.#names.has(name));
  }
}
