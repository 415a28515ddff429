// Which partitions it is no use to ask: they answer with errors that the client tries again until its time is up.

interface Placed {
  readonly leader: number;
  readonly offline: readonly number[];
}

/** Its leader is there, and cannot use its files. */
export function isOutOfService({ leader, offline }: Placed): boolean {
  return leader >= 0 && offline.includes(leader);
}
