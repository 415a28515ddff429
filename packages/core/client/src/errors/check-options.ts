// Applies the check of @moldau/primitives to the client's arguments, with the client's error class.

import { describeInvalidOption, type OptionRules } from '@moldau/primitives';
import { clientError } from './kafka-error.ts';

/**
 * @param owner the function that takes `options`, such as `connect()`
 * @throws KafkaError INVALID_ARGUMENT if an option is unknown, or if a duration is invalid
 */
export function checkOptions<T>(owner: string, options: T, rules: NoInfer<OptionRules<T>>): void {
  const problem = describeInvalidOption(owner, options, rules);
  if (problem !== undefined) throw clientError('INVALID_ARGUMENT', problem);
}
