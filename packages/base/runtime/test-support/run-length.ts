// Sizes a randomized or exhaustive test. CI runs the short form, and the nightly tier runs the long one.

/** Returns `long` under `npm test -- --long`, and otherwise `short`. */
export function shortOrLong<T>(short: T, long: T): T {
  return process.env['MOLDAU_LONG_TESTS'] ? long : short;
}
