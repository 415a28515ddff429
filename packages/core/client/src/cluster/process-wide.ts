// State that all copies of a module in one process have in common. Each published package bundles its own
// copy of the client's modules, but works with the application's client.

/**
 * Returns the value with this name, and creates it on first use. Change the name when the value's shape
 * changes, because the copies can have different versions.
 */
export function processWide<T extends object>(name: string, create: () => T): T {
  const values = globalThis as Record<symbol, T | undefined>;
  return (values[Symbol.for(`moldau.${name}`)] ??= create());
}
