// The results of admin calls. Admin methods that accept one item or many follow this convention:
//
//   single item    returns its value or throws its error       await admin.topics.delete('a')
//   array          returns a value or an error for each item   await admin.topics.delete(['a', 'b'])
//
// If the entire call fails, for example because the client is closed or the broker is too old, both forms
// throw.

import { inspect, type InspectOptions } from 'node:util';

import { KafkaError } from '../../errors/kafka-error.ts';

/** The value or the error for one item. */
export type ItemResult<Item, Value> =
  | { readonly item: Item; readonly value: Value; readonly error?: undefined }
  | { readonly item: Item; readonly value?: undefined; readonly error: KafkaError };

/** A value or an error for each item of a call, in input order. */
export class Results<Item, Value> implements Iterable<ItemResult<Item, Value>> {
  readonly #results: readonly ItemResult<Item, Value>[];

  constructor(results: readonly ItemResult<Item, Value>[]) {
    this.#results = results;
  }

  [Symbol.iterator](): Iterator<ItemResult<Item, Value>> {
    return this.#results[Symbol.iterator]();
  }

  /** Returns the results as an array. Each error is reduced to its code and message. */
  toJSON(): readonly object[] {
    return this.#results.map(({ item, value, error }) =>
      error === undefined ? { item, value } : { item, error: { code: error.code, message: error.message } },
    );
  }

  /** Formats the results for `console.log`. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return `Results ${inspect(this.#results, options)}`;
  }

  get size(): number {
    return this.#results.length;
  }

  /** The errors of the items that failed. */
  get errors(): readonly KafkaError[] {
    return this.#results.flatMap(({ error }) => error ?? []);
  }

  /** The values of the items that succeeded. */
  get values(): readonly Value[] {
    return this.#results.flatMap((result) => (result.error === undefined ? [result.value] : []));
  }

  /**
   * Returns the first result whose item is identical or JSON-equal to `item`, or undefined if there is none.
   */
  get(item: Item): ItemResult<Item, Value> | undefined {
    const wanted = JSON.stringify(item);
    return this.#results.find((result) => result.item === item || JSON.stringify(result.item) === wanted);
  }

  /**
   * Returns all values in input order.
   *
   * @throws KafkaError if one item failed, or ItemErrors if several failed
   */
  orThrow(): readonly Value[] {
    const { errors } = this;
    if (errors.length === 1) throw errors[0]!;
    if (errors.length > 1) throw new ItemErrors(errors);
    return this.values;
  }

  /** Returns a copy with each item transformed. */
  mapItems<Other>(transform: (item: Item) => Other): Results<Other, Value> {
    return new Results(
      this.#results.map((result) =>
        result.error === undefined
          ? { item: transform(result.item), value: result.value }
          : { item: transform(result.item), error: result.error },
      ),
    );
  }

  /** Returns a copy with each value transformed. Errors are unchanged. */
  map<Other>(transform: (value: Value, item: Item) => Other): Results<Item, Other> {
    return new Results(
      this.#results.map((result) =>
        result.error === undefined
          ? { item: result.item, value: transform(result.value, result.item) }
          : { item: result.item, error: result.error },
      ),
    );
  }
}

/**
 * Thrown by `Results.orThrow()` when several items have failed. `errors` holds the error of each failed item.
 * `code` is the code that all these errors share, or SEVERAL_ERRORS if their codes differ.
 */
export class ItemErrors extends KafkaError {
  override readonly name = 'ItemErrors';
  readonly errors: readonly KafkaError[];

  constructor(errors: readonly KafkaError[]) {
    const [first] = errors;
    const messages = [...new Set(errors.map(({ message }) => message))];
    const sameCode = first !== undefined && errors.every((error) => error.code === first.code);
    super(sameCode ? first.code : 'SEVERAL_ERRORS', {
      message: `${errors.length} items failed: ${messages.slice(0, 3).join('; ')}${messages.length > 3 ? '; …' : ''}`,
      ...(sameCode && first.errorCode !== undefined ? { errorCode: first.errorCode } : {}),
      retriable: errors.every((error) => error.retriable),
      cause: new AggregateError(errors),
    });
    this.errors = errors;
  }
}

/** An admin method that accepts a single item or an array. */
export interface OneOrMany<Input, Value, Options, Item = Input> {
  /**
   * Returns the value for one item.
   *
   * @throws KafkaError
   */
  (item: Input, options?: Options): Promise<Value>;
  /**
   * Returns a value or an error for each item.
   *
   * @throws KafkaError if the entire call fails
   */
  (items: readonly Input[], options?: Options): Promise<Results<Item, Value>>;
}

/** Adds the single-item form to a function that accepts an array. */
export function oneOrMany<Input, Value, Options, Item = Input>(
  execute: (items: readonly Input[], options: Options | undefined) => Promise<Results<Item, Value>>,
): OneOrMany<Input, Value, Options, Item> {
  const call = async (input: Input | readonly Input[], options?: Options): Promise<unknown> => {
    if (Array.isArray(input)) return execute(input as readonly Input[], options);
    const [value] = (await execute([input as Input], options)).orThrow();
    return value;
  };
  return call as OneOrMany<Input, Value, Options, Item>;
}
