// The topics and groups that random requests refer to. Requests with existing names reach more of the
// broker's code, and a small set of names keeps the broker's memory bounded. The control client's names are
// not included.

export interface KnownTopic {
  readonly name: string;
  readonly id: Uint8Array;
}

export interface KnownNames {
  readonly topics: readonly KnownTopic[];
  readonly groups: readonly string[];
}

export const TOPIC_NAMES: readonly string[] = ['fuzz-0', 'fuzz-1', 'fuzz-2', 'fuzz-3'];
export const GROUP_NAMES: readonly string[] = ['fuzz-group-0', 'fuzz-group-1', 'fuzz-group-2'];
