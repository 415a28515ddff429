// Option aliases. They are accepted, but hidden from help and completion.

import { Option } from 'commander';

/**
 * Creates a hidden option `name` that sets the same attribute as another option, such as `partitions` for
 * `--partitions`.
 */
export function otherName<T>(name: string, attribute: string, parse: (text: string, before: T) => T): Option {
  return new OtherName(name, attribute).argParser(parse).hideHelp();
}

class OtherName extends Option {
  readonly #attribute: string;

  constructor(name: string, attribute: string) {
    super(`${name} <value>`);
    this.#attribute = attribute;
  }

  override attributeName(): string {
    return this.#attribute;
  }
}
