// The base class of the errors that the public APIs throw.

/** The symbol that marks the errors of a class, for the classes that have called `brand()`. */
const brands = new Map<unknown, symbol>();

/**
 * The base class of every error that a Moldau package throws. Branch on `code`, because messages can change
 * in any release. If another error caused this one, it is in `cause`.
 */
export class MoldauError extends Error {
  override readonly name: string = 'MoldauError';
  /** Identifies the kind of failure, such as `INVALID_ARGUMENT`. */
  readonly code: string;

  static {
    this.brand('MoldauError');
  }

  /**
   * Makes `instanceof` recognize the errors of every copy of this class. Each published package bundles its
   * own copy, so a class needs this if one package throws its errors and another catches them.
   *
   * @internal
   */
  protected static brand(name: string): void {
    const brand = Symbol.for(`moldau.${name}`);
    brands.set(this, brand);
    Object.defineProperty(this.prototype, brand, { value: true });
  }

  /** `instanceof MoldauError` is true for an error of any Moldau package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    const brand = brands.get(this);
    if (brand === undefined) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === 'object' && value !== null && brand in value;
  }

  constructor(code: string, message?: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
