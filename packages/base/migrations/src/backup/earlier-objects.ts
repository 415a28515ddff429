// What the product needs to notice a backup of format 1 or 3, before it loads the migration.

/** The objects of a cycle had this prefix in place of `cycles/`. */
export const EARLIER_CYCLES_PREFIX = 'generations/';

/** An object of an earlier format is unusable. The message continues "The object NAME". */
export class EarlierObjectError extends Error {
  override readonly name = 'EarlierObjectError';
  readonly code: 'DAMAGED' | 'WRONG_KEY' | 'UNSUPPORTED_FORMAT';
  constructor(code: EarlierObjectError['code'], problem: string, options?: { cause?: unknown }) {
    super(problem, options);
    this.code = code;
  }
}
