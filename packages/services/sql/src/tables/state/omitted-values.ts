// Finds the earlier event that has a large (TOAST) value, which PostgreSQL omits if an update leaves it
// unchanged. It does no I/O.
//
//   c {id: 1, text: "..."}  <--  u {id: 1}  <--  d {id: 1}, c {id: 2}      the last two have the same LSN
//
// Invariant: memory grows with the rows and the changes of keys, but not with other updates.

import { type ChangeEvent, NEW_KEY_HEADER, OLD_KEY_HEADER } from '@moldau/change-events';
import type { Position } from '../../columns/notice-log.ts';
import { compareVersions, type KeyIndex, type KeyVersion } from './key-index.ts';

/** An event in another partition may not have been read yet, so it is looked up after all events. */
type Link = Position | (() => Link | undefined);

export class OmittedValues {
  readonly #index: KeyIndex;
  /** By the position of an event, and by the column that it omits. */
  readonly #links = new Map<string, ReadonlyMap<string, Link>>();
  /** The last event of a former key, by the LSN of the update that has changed it. */
  readonly #formerRows = new Map<number, Link>();

  constructor(index: KeyIndex) {
    this.#index = index;
  }

  /** Call it before the index receives the event. */
  add(key: string, version: KeyVersion, event: ChangeEvent): void {
    const { unavailable, headers } = event;
    const isKeyChange = headers.has(NEW_KEY_HEADER) && version.sequence > 0;
    if (!isKeyChange && unavailable.length === 0 && this.#links.size === 0) return;
    const previous = headers.has(OLD_KEY_HEADER)
      ? () => this.#formerRows.get(version.sequence)
      : this.#findPrevious(key, version);
    if (isKeyChange) {
      this.#formerRows.set(version.sequence, previous);
      return;
    }
    const previousId = typeof previous === 'function' ? '' : positionId(previous);
    const inherited = this.#links.get(previousId);
    this.#links.delete(previousId);
    if (unavailable.length > 0)
      this.#links.set(
        positionId(version),
        new Map(unavailable.map((name) => [name, inherited?.get(name) ?? previous])),
      );
  }

  /** Returns the event that has the value, or undefined if the topic has none. */
  find(event: Position, column: string): Position | undefined {
    const visited = new Set<Link>();
    let link = this.#links.get(positionId(event))?.get(column);
    while (link !== undefined && !visited.has(link)) {
      visited.add(link);
      if (typeof link === 'function') link = link();
      else {
        const earlier = this.#links.get(positionId(link))?.get(column);
        if (earlier === undefined) return link;
        link = earlier;
      }
    }
    return undefined;
  }

  #findPrevious(key: string, version: KeyVersion): Link {
    const own = this.#index.get(key).find(({ partition }) => partition === version.partition);
    return own ?? (() => this.#index.get(key).find((other) => compareVersions(other, version) < 0));
  }
}

export function positionId({ partition, offset }: Position): string {
  return `${partition}:${offset}`;
}
