// Helpers shared by the `moldau groups` commands: the error for unknown groups and the offsets file format.

import { notFound, type CommandFailure } from '../command/command-failure.ts';

export function noSuchGroup(...groups: readonly string[]): CommandFailure {
  return notFound(`There is no group ${groups.join(', ')}.`, '"moldau groups list" lists the groups.');
}
