// Recognizes the topics in which queues, stream applications, connectors and registries keep their state.
// Kafka's metadata marks only the broker's own topics as internal.
//
// Invariant: a name that users also choose, such as `prices.high`, is internal only if its owner exists.

const RESERVED_NAME =
  /^_|(?:^|[._-])connect[._-](?:.+[._-])?(?:configs?|offsets?|status(?:es)?)$|\.internal$/;
const STREAMS_NAME = /-(?:changelog|repartition)$/;
const QUEUE_NAME = /^(.+)\.(?:high|low|ids)$/;

type Names = readonly { readonly name: string }[];

/** Returns the names of the internal topics. Dead-letter topics are not internal, because users read them. */
export function internalTopics(topics: Names, groups: Names): ReadonlySet<string> {
  const names = new Set(topics.map(({ name }) => name));
  const groupIds = new Set(groups.map(({ name }) => name));
  const isQueue = (name: string): boolean =>
    ['', '.high', '.low'].every((suffix) => names.has(name + suffix)) &&
    (groupIds.has(name) || names.has(`${name}.ids`));
  const isInternal = (name: string): boolean => {
    if (RESERVED_NAME.test(name)) return true;
    if (STREAMS_NAME.test(name))
      return name.matchAll(/[.-]/g).some(({ index }) => groupIds.has(name.slice(0, index)));
    return isQueue(QUEUE_NAME.exec(name)?.[1] ?? '');
  };
  return new Set(names.values().filter(isInternal));
}

/** Guesses from the name alone whether a topic holds the state of a registry, a worker or an application. */
export const hasInternalName = (name: string): boolean => RESERVED_NAME.test(name) || STREAMS_NAME.test(name);
