// The ways of writing that `npm run bench -- write-path` compares.

export interface Method {
  /** Whether the file is written with O_DIRECT, from a copy in aligned memory. */
  readonly bypassesForWal: boolean;
  readonly bypassesForSegments: boolean;
  /** Whether the WAL is written with `io_submit` instead of the thread pool. */
  readonly usesAsyncIo: boolean;
}

/** The first is the baseline. */
export const METHODS = {
  'page cache': { bypassesForWal: false, bypassesForSegments: false, usesAsyncIo: false },
  'O_DIRECT WAL': { bypassesForWal: true, bypassesForSegments: false, usesAsyncIo: false },
  'O_DIRECT WAL, io_submit': { bypassesForWal: true, bypassesForSegments: false, usesAsyncIo: true },
  'O_DIRECT WAL and segments': { bypassesForWal: true, bypassesForSegments: true, usesAsyncIo: false },
} as const satisfies Record<string, Method>;
