// The tests that need features that Moldau does not support yet. Remove an entry when its feature is
// implemented.

export interface DeferredTest {
  readonly test: string;
  /** The missing feature. */
  readonly needs: string;
  /**
   * Number of subtests before the first that needs the feature. They must pass. If 0, the test does not run.
   */
  readonly subtestsBefore: number;
}

export const DEFERRED_TESTS: readonly DeferredTest[] = [];
