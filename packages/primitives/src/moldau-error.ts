// The base class of the errors that the public APIs throw.

/** Marks the errors of every copy of the class. Each published package bundles its own copy. */
const BRAND = Symbol.for('moldau.error');

/**
 * The base class of every error that a Moldau package throws. Branch on `code`, because messages can change
 * in any release. If another error caused this one, it is in `cause`.
 */
export class MoldauError extends Error {
  override readonly name: string = 'MoldauError';
  /** Identifies the kind of failure, such as `INVALID_ARGUMENT`. */
  readonly code: string;

  static {
    Object.defineProperty(this.prototype, BRAND, { value: true });
  }

  /** `instanceof MoldauError` is true for an error of any Moldau package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== MoldauError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === 'object' && value !== null && BRAND in value;
  }

  constructor(code: string, message?: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
