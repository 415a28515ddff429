// Loads each set of admin methods (topics, configs and so on) on first use. There are about fifty admin APIs,
// each with its own codec, and most applications use few or none.
//
// Invariants:
// - All wrapped methods return promises, so callers cannot observe the lazy loading.
// - Calls are forwarded in the order in which they were made.

type Call = (...args: unknown[]) => unknown;

/**
 * Returns an object that forwards each method to the result of `load`. The type checker ensures that `names`
 * lists every method.
 */
export function lazyLoad<Methods extends object>(
  names: Readonly<Record<keyof Methods, true>>,
  load: () => Promise<Methods>,
): Methods {
  let loading: Promise<Methods> | undefined;
  const methods: Record<string, Call> = {};
  for (const name of Object.keys(names)) {
    methods[name] = async (...args) => {
      const loaded = (await (loading ??= load())) as Record<string, Call>;
      return await loaded[name]!(...args);
    };
  }
  return methods as Methods;
}
