// Validates the options `version` and `migrate` of the stores whose values the application computes.

import { FIRST_VERSION } from '@moldau/store-format/value-marks';
import type { Versioned } from '../api/options.ts';
import { checkFunction, checkInteger, checkName, invalidArgument } from '../arguments.ts';
import { type ValueFormat, versionedFormat } from '../state/value-format.ts';

export const VERSION_RULES = { version: true, migrate: true } as const;

/** @throws StreamsError INVALID_ARGUMENT */
export function resolveVersion(name: unknown, options: Versioned<unknown> = {}): ValueFormat {
  const { version = FIRST_VERSION, migrate } = options;
  checkInteger('version', version, FIRST_VERSION);
  if (version > FIRST_VERSION) checkFunction(`\`migrate\` for version ${version}`, migrate);
  else if (migrate !== undefined) throw invalidArgument('`migrate` needs a `version` of at least 2.');
  return versionedFormat(checkName(name), version, migrate);
}
