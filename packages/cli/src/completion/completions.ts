// Computes completion candidates for a partial command line: commands, options, option values, and the names
// of topics, groups and profiles.
//
// Invariants:
// - Completion is fast. The broker has NAMES_TIMEOUT_MS to respond.
// - Completion never prints an error. If a lookup fails, there are no candidates.

import type { Command, Option } from 'commander';
import { COMMANDS } from '../commands.ts';
import { connectionSettings, PROCESS_SOURCE, type ConnectionOptions } from '../command/connection-options.ts';
import { programFor } from '../command/program.ts';
import { readProfiles } from '../profile/profile-store.ts';

/** Timeout for fetching topic or group names, in ms. */
const NAMES_TIMEOUT_MS = 800;

export interface Completion {
  readonly word: string;
  readonly summary: string;
}

/** @param words the words after `moldau`. The last one is being typed and may be empty. */
export async function completions(words: readonly string[]): Promise<readonly Completion[]> {
  const current = words.at(-1) ?? '';
  const typed = current === '=' ? '' : current;
  const before = withoutHelp(words.slice(0, -1));
  const program = await programFor(COMMANDS, before, '');
  const { command, operands, options, last } = walk(program, before);
  const found = await offers(command, operands, options, last, typed);
  return found.filter(({ word }) => word.startsWith(typed));
}

/** `moldau help topics` completes like `moldau topics`. */
function withoutHelp(words: readonly string[]): readonly string[] {
  return words[0] === 'help' ? words.slice(1) : words;
}

interface Walked {
  readonly command: Command;
  readonly operands: readonly string[];
  readonly options: ConnectionOptions;
  /** The option whose value is being typed. */
  readonly last: Option | undefined;
}

function walk(program: Command, words: readonly string[]): Walked {
  let command = program;
  let last: Option | undefined;
  const operands: string[] = [];
  const options: Record<string, unknown> = {};
  for (const word of words) {
    if (last !== undefined) {
      if (word === '=') continue;
      options[last.attributeName()] = last.attributeName() === 'brokers' ? word.split(',') : word;
      last = undefined;
      continue;
    }
    // bash splits words at "=": --output, =, json.
    if (word.startsWith('-')) {
      const option = command.options.find(({ short, long }) => short === word || long === word);
      if (option !== undefined && (option.required || option.optional)) last = option;
      continue;
    }
    const next = command.commands.find((each) => each.name() === word || each.aliases().includes(word));
    if (next === undefined) operands.push(word);
    else command = next;
  }
  return { command, operands, options, last };
}

async function offers(
  command: Command,
  operands: readonly string[],
  options: ConnectionOptions,
  last: Option | undefined,
  typed: string,
): Promise<readonly Completion[]> {
  if (last !== undefined) {
    if (last.argChoices !== undefined) return last.argChoices.map((word) => ({ word, summary: '' }));
    return valuesOf(last.attributeName(), command, options);
  }
  // For --output=js, zsh and fish expect the whole word. bash sends and expects only the part after "=".
  const [, long, begun] = /^(--[a-z-]+)=(.*)$/.exec(typed) ?? [];
  const option = command.options.find((each) => each.long === long);
  if (option !== undefined && begun !== undefined) {
    const values = await offers(command, operands, options, option, begun);
    return values.map(({ word, summary }) => ({ word: `${long}=${word}`, summary }));
  }
  if (typed.startsWith('-')) {
    return command.options
      .filter((option) => !option.hidden && option.long !== undefined)
      .map((option) => ({ word: option.long!, summary: option.description }));
  }
  if (command.commands.length > 0) {
    return command.commands.map((each) => ({
      word: each.name(),
      summary: each.summary() || each.description(),
    }));
  }
  const argument =
    command.registeredArguments[Math.min(operands.length, command.registeredArguments.length - 1)];
  if (
    argument === undefined ||
    (operands.length > command.registeredArguments.length - 1 && !argument.variadic)
  )
    return [];
  const name = argument.name();
  if (name === 'name' && operands[0] === 'topic') return clusterNames('topic', options);
  if (name === 'name' && operands[0] === 'group') return clusterNames('group', options);
  if (name.startsWith('topic')) return clusterNames('topic', options);
  if (name.startsWith('group')) return clusterNames('group', options);
  if (name === 'name' && command.parent?.name() === 'profile') return profileNames();
  if (name === 'words') return ['bash', 'zsh', 'fish'].map((word) => ({ word, summary: '' }));
  return argument.argChoices?.map((word) => ({ word, summary: '' })) ?? [];
}

/** Keywords that these options accept in addition to offsets and timestamps. */
const PLACES: Readonly<Record<string, readonly string[]>> = {
  from: ['earliest', 'latest'],
  to: ['earliest', 'latest', 'offset:', 'shift:-', 'file:'],
};

function valuesOf(
  name: string,
  command: Command,
  options: ConnectionOptions,
): readonly Completion[] | Promise<readonly Completion[]> {
  if (name === 'profile') return profileNames();
  if (name === 'group') return clusterNames('group', options);
  if (name === 'topic') return clusterNames('topic', options);
  const places = command.name() === 'reassign' ? undefined : PLACES[name];
  return (places ?? []).map((word) => ({ word, summary: '' }));
}

function profileNames(): readonly Completion[] {
  return Object.entries(readProfiles().profiles).map(([word, { brokers }]) => ({
    word,
    summary: brokers.join(','),
  }));
}

async function clusterNames(
  what: 'topic' | 'group',
  options: ConnectionOptions,
): Promise<readonly Completion[]> {
  try {
    const settings = connectionSettings(options, PROCESS_SOURCE(readProfiles));
    const { connectOptions } = await import('../command/open-kafka.ts');
    const { openCluster } = await import('@moldau/client/cluster/open-cluster.ts');
    const call = { signal: AbortSignal.timeout(NAMES_TIMEOUT_MS), timeout: NAMES_TIMEOUT_MS };
    await using cluster = openCluster(connectOptions({ ...settings, timeout: NAMES_TIMEOUT_MS }));
    if (what === 'topic') {
      const topics = await cluster.allTopics(call);
      return topics.filter(({ internal }) => !internal).map(({ name }) => ({ word: name, summary: '' }));
    }
    const { createAdmin } = await import('@moldau/client/admin/admin.ts');
    const groups = await createAdmin(cluster).groups.list(call);
    return groups.map(({ group, state }) => ({ word: group, summary: state ?? '' }));
  } catch {
    return [];
  }
}
