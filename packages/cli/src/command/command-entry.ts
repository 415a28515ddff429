// Types of the command table. `moldau --help` needs only this table and loads no command's code.

import type { Command } from 'commander';

export interface CommandLeaf {
  readonly summary: string;
  /** Loads the command's code and adds the command and its options to `parent`. */
  readonly add: (parent: Command) => Promise<void>;
  readonly aliases?: readonly string[];
}

export interface CommandGroup {
  readonly summary: string;
  readonly aliases?: readonly string[];
  readonly commands: Readonly<Record<string, CommandLeaf>>;
}

export type CommandEntry = CommandLeaf | CommandGroup;

export function isCommandGroup(entry: CommandEntry): entry is CommandGroup {
  return 'commands' in entry;
}
