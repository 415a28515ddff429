// Keeps the state of a view in the URL's query string, so that every view and filter can be linked to.
import { useSearchParams } from 'wouter';
import { usePathname } from 'wouter/use-browser-location';

/** The state of a history entry whose query the user has asked for. Another site can set only the URL. */
export const RUN_QUERY = 'run-query';

/**
 * Returns the query parameters named in `defaults`, and a function that changes some of them. A parameter
 * that equals its default is left out of the URL. A change replaces the current history entry.
 */
export function useUrlState<Name extends string>(
  defaults: Readonly<Record<Name, string>>,
): [Record<Name, string>, (changes: Partial<Record<Name, string>>) => void] {
  const [query, setQuery] = useSearchParams();
  const state = Object.fromEntries(
    Object.entries<string>(defaults).map(([name, fallback]) => [name, query.get(name) ?? fallback]),
  ) as Record<Name, string>;
  const update = (changes: Partial<Record<Name, string>>): void => {
    // Read the location instead of `query`, which is stale after another update in the same event.
    const next = new URLSearchParams(location.search);
    for (const [name, value] of Object.entries<string | undefined>(changes))
      if (value === undefined || value === defaults[name as Name]) next.delete(name);
      else next.set(name, value);
    setQuery(next, { replace: true, state: history.state });
  };
  return [state, update];
}

/**
 * Returns the decoded segments of the URL's path: `['groups', 'a/b']` for `/groups/a%2Fb`. The router's own
 * parameters are decoded only partly, which is ambiguous for names that contain `%` or `/`.
 */
export function usePathSegments(): string[] {
  return usePathname()
    .split('/')
    .slice(1)
    .map((segment) => {
      try {
        return decodeURIComponent(segment);
      } catch {
        return segment;
      }
    });
}
