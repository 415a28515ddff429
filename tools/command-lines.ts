// Finds the `moldau` command lines in the documentation and checks their commands, options and choices
// against the CLI.
//
//   console and sh code blocks, inline code ──> lines ──(split at | ; && <( )──> words ──> the CLI's parser
//
// No command is executed. Upper-case words (COMMAND, FILE) are placeholders.

import type { Command, Option } from 'commander';

export interface CommandLine {
  readonly line: number;
  readonly words: readonly string[];
}

const BLOCK = /^```(console|sh|bash)?\s*$/;

/** Returns every `moldau …` command of a page. In console blocks, only `$ …` lines are commands. */
export function findCommandLines(markdown: string): readonly CommandLine[] {
  const found: CommandLine[] = [];
  let block: string | undefined;
  for (const [at, text] of markdown.split('\n').entries()) {
    if (text.startsWith('```')) {
      block = block === undefined ? (BLOCK.exec(text)?.[1] ?? 'other') : undefined;
      continue;
    }
    const typed =
      block === undefined
        ? Array.from(text.matchAll(/`((?:npx )?moldau [^`]+)`/g), (match) => match[1]!)
        : block === 'console'
          ? text.startsWith('$ ')
            ? [text.slice(2)]
            : []
          : block === 'other'
            ? []
            : [text];
    for (const line of typed) for (const words of parseShellLine(line)) found.push({ line: at + 1, words });
  }
  return found;
}

/** Returns the arguments of each `moldau` command in a shell line. */
function parseShellLine(line: string): readonly (readonly string[])[] {
  const tokens =
    line.match(/'[^']*'|"[^"]*"|&&|\|\|?|;|<\(|\)|#.*$|(?:[^\s'"|;()<>#]|(?<=\S)#|'[^']*'|"[^"]*")+|[<>]/g) ??
    [];
  const commands: string[][] = [[]];
  for (const token of tokens) {
    if (/^(?:&&|\|\|?|;|<\(|\)|[<>])$/.test(token)) commands.push([]);
    else if (!token.startsWith('#')) commands.at(-1)!.push(token.replaceAll(/^['"]|['"]$/g, ''));
  }
  return commands.flatMap((words) => {
    const bare = words.filter((word, at) => !/^[A-Z_]+=/.test(word) || at > 0);
    const rest = bare[0] === 'npx' ? bare.slice(1) : bare;
    return rest[0] === 'moldau' ? [rest.slice(1)] : [];
  });
}

/** Returns an error message if the arguments are invalid, otherwise undefined. */
export function validateCommandLine(program: Command, words: readonly string[]): string | undefined {
  let command = program;
  let at = 0;
  for (; at < words.length && command.commands.length > 0; at++) {
    const word = words[at]!;
    if (/^(?:[A-Z…]+|--?[a-zA-Z-]+|…)$/.test(word)) return undefined;
    const next = command.commands.find((each) => each.name() === word || each.aliases().includes(word));
    if (next === undefined) return `there is no command "${words.slice(0, at + 1).join(' ')}"`;
    command = next;
  }
  for (; at < words.length; at++) {
    const word = words[at]!;
    if (!/^-./.test(word) || word === '--help' || word === '-h') continue;
    const [flag, attached] = word.startsWith('--') ? splitOnce(word) : [word.slice(0, 2), word.slice(2)];
    const option = command.options.find((each) => each.long === flag || each.short === flag);
    if (option === undefined) return `${commandName(command)} has no option ${flag}`;
    if (!option.required && !option.optional) continue;
    const value = attached !== undefined && attached !== '' ? attached : words[++at];
    if (value === undefined) return `${flag} of ${commandName(command)} needs a value`;
    const problem = validateValue(option, value);
    if (problem !== undefined) return `${flag} of ${commandName(command)}: ${problem}`;
  }
  return undefined;
}

function splitOnce(word: string): [string, string | undefined] {
  const at = word.indexOf('=');
  return at < 0 ? [word, undefined] : [word.slice(0, at), word.slice(at + 1)];
}

function validateValue(option: Option, value: string): string | undefined {
  if (/^[A-Z…]+$/.test(value)) return undefined;
  if (option.argChoices !== undefined)
    return option.argChoices.includes(value.split('|')[0]!) ? undefined : `"${value}" is not a valid choice`;
  if (option.parseArg === undefined) return undefined;
  try {
    option.parseArg(value, undefined);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

function commandName(command: Command): string {
  const parent = command.parent;
  return parent === null ? command.name() : `${commandName(parent)} ${command.name()}`;
}
