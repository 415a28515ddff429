// Option aliases. They are accepted, but hidden from help and completion.

import { Option } from 'commander';

/**
 * Creates a hidden option `name` that is an alias for another option.
 * @param attribute the property that the other option sets, such as `partitions` for `--partitions`
 */
export function hiddenAlias<T>(
  name: string,
  attribute: string,
  parse: (text: string, previous: T) => T,
): Option {
  return new AliasOption(name, attribute).argParser(parse).hideHelp();
}

class AliasOption extends Option {
  readonly #attribute: string;

  constructor(name: string, attribute: string) {
    super(`${name} <value>`);
    this.#attribute = attribute;
  }

  override attributeName(): string {
    return this.#attribute;
  }
}
